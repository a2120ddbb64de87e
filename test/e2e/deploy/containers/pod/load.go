// Writes, watches and holds a lease with etcd's Go client, until the file /tmp/stop exists.
// It then prints a LoadReport (../load.ts).
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	key         = "/app/go"
	attemptsMax = 100000
	failuresMax = 20
)

func main() {
	config, err := transport.TLSInfo{
		TrustedCAFile: "/credentials/ca.crt",
		CertFile:      "/credentials/client.crt",
		KeyFile:       "/credentials/client.key",
	}.ClientConfig()
	must(err)
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:2], TLS: config})
	must(err)
	background := context.Background()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	must(err)
	first, err := client.Put(background, key+"-lease", "", clientv3.WithLease(session.Lease()))
	must(err)

	var seen sync.Map
	var missedEvents int64
	go func() {
		last := first.Header.Revision
		for response := range client.Watch(background, key, clientv3.WithRev(last)) {
			for _, event := range response.Events {
				if event.Kv.ModRevision <= last {
					atomic.AddInt64(&missedEvents, 1)
				}
				last = event.Kv.ModRevision
				seen.Store(string(event.Kv.Value), true)
			}
		}
	}()

	fmt.Println("started")
	acknowledged, failures := []string{}, []string{}
	var slowest time.Duration
	var slowestAt time.Time
	for n := 0; n < attemptsMax && !exists("/tmp/stop"); n++ {
		start := time.Now()
		limited, cancel := context.WithTimeout(background, 5*time.Second)
		if _, err := client.Put(limited, key, strconv.Itoa(n)); err == nil {
			acknowledged = append(acknowledged, strconv.Itoa(n))
		} else if len(failures) < failuresMax {
			failures = append(failures, fmt.Sprint(start.Format(time.RFC3339Nano), " ", err))
		}
		cancel()
		if took := time.Since(start); took > slowest {
			slowest, slowestAt = took, start
		}
		time.Sleep(20 * time.Millisecond)
	}

	deadline := time.Now().Add(30 * time.Second)
	for _, value := range acknowledged {
		_, isSeen := seen.Load(value)
		for ; !isSeen && time.Now().Before(deadline); _, isSeen = seen.Load(value) {
			time.Sleep(100 * time.Millisecond)
		}
		if !isSeen {
			atomic.AddInt64(&missedEvents, 1)
		}
	}
	leased, err := client.Get(background, key+"-lease")
	must(err)
	hasLease := leased.Count == 1
	select {
	case <-session.Done():
		hasLease = false
	default:
	}
	report, err := json.Marshal(map[string]interface{}{
		"client":       "etcd's Go client",
		"writes":       len(acknowledged),
		"failures":     failures,
		"slowestMs":    slowest.Milliseconds(),
		"slowestAt":    slowestAt,
		"missedEvents": atomic.LoadInt64(&missedEvents),
		"hasLease":     hasLease,
	})
	must(err)
	fmt.Println("report", string(report))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
