// Reads chains as JSON from standard input, and prints whether crypto/x509 accepts each of them.
package main

import (
	"crypto/x509"
	"encoding/json"
	"log"
	"os"
)

type chain struct {
	Presented [][]byte
	Trusted   [][]byte
	Host      string
}

type verdict struct {
	Server      bool `json:"server"`
	Client      bool `json:"client"`
	NamedClient bool `json:"namedClient"`
}

func parsePool(certificates [][]byte) (*x509.CertPool, bool) {
	pool := x509.NewCertPool()
	for _, der := range certificates {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, false
		}
		pool.AddCert(certificate)
	}
	return pool, true
}

func accepts(given chain, host string, usage x509.ExtKeyUsage) bool {
	leaf, err := x509.ParseCertificate(given.Presented[0])
	intermediates, hasIntermediates := parsePool(given.Presented[1:])
	roots, hasRoots := parsePool(given.Trusted)
	if err != nil || !hasIntermediates || !hasRoots {
		return false
	}

	_, err = leaf.Verify(x509.VerifyOptions{
		DNSName:       host,
		Intermediates: intermediates,
		Roots:         roots,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	return err == nil
}

func main() {
	var chains []chain
	if err := json.NewDecoder(os.Stdin).Decode(&chains); err != nil {
		log.Fatal(err)
	}

	verdicts := []verdict{}
	for _, given := range chains {
		verdicts = append(verdicts, verdict{
			Server:      accepts(given, given.Host, x509.ExtKeyUsageServerAuth),
			Client:      accepts(given, "", x509.ExtKeyUsageClientAuth),
			NamedClient: accepts(given, given.Host, x509.ExtKeyUsageClientAuth),
		})
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		log.Fatal(err)
	}
}
