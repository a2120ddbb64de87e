// Package testserver replaces the package that gives each of Kubernetes' storage tests an embedded
// etcd. It starts the program $SERVER instead.
package testserver

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	recorders "k8s.io/apiserver/pkg/storage/testing"
)

// Config has the settings that the tests change.
type Config struct {
	WatchProgressNotifyInterval time.Duration
	QuotaBackendBytes           int64
}

// NewTestConfig returns the default settings.
func NewTestConfig(testing.TB) *Config {
	return &Config{}
}

// RunEtcd starts a member that ends with the test, and returns a client of it.
func RunEtcd(t testing.TB, config *Config) *kubernetes.Client {
	deadline, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	address := startServer(t, config)
	waitForListener(deadline, address)

	client, err := kubernetes.New(clientv3.Config{
		Endpoints: []string{"http://" + address},
		Logger:    zap.NewNop(),
	})
	if err != nil {
		t.Fatal("cannot create a client: ", err)
	}
	t.Cleanup(func() { client.Close() })
	if _, err := client.KV.Get(deadline, "ready"); err != nil {
		t.Fatal("the server does not respond: ", err)
	}

	// Some tests count the requests.
	listRecorder := recorders.NewKubernetesRecorder(client.Kubernetes)
	client.Kubernetes = listRecorder
	client.KV = recorders.NewKVRecorder(client.KV, listRecorder)
	return client
}

// startServer returns the address for clients.
func startServer(t testing.TB, config *Config) string {
	address := nextAddress()
	peerURL := "http://" + nextAddress()
	args := []string{
		"--name=a",
		"--data-dir=" + t.TempDir(),
		"--log-level=error",
		"--listen-client-urls=http://" + address,
		"--advertise-client-urls=http://" + address,
		"--listen-peer-urls=" + peerURL,
		"--initial-advertise-peer-urls=" + peerURL,
		"--initial-cluster=a=" + peerURL,
	}
	if config != nil {
		// Zero selects the default of either flag.
		args = append(args,
			"--watch-progress-notify-interval="+config.WatchProgressNotifyInterval.String(),
			fmt.Sprintf("--quota-backend-bytes=%d", config.QuotaBackendBytes),
		)
	}

	server := exec.Command(os.Getenv("SERVER"), args...)
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal("cannot start the server: ", err)
	}
	t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
	})
	return address
}

// waitForListener spares the client its backoff after a refused connection.
func waitForListener(deadline context.Context, address string) {
	for deadline.Err() == nil {
		if socket, err := net.Dial("tcp", address); err == nil {
			socket.Close()
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

var usedPorts atomic.Int32

// nextAddress relies on the test's own network namespace, in which every port is free.
func nextAddress() string {
	return fmt.Sprintf("127.0.0.1:%d", 20000+usedPorts.Add(1))
}
