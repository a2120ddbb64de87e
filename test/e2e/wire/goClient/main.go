// Etcd's own Go client against one member: prints one line for each thing that went well.
//
// The tests build it, and their other Go programs, with this directory's go.mod.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
)

func main() {
	if os.Args[1] == "users" {
		users(os.Args[2])
		return
	}
	if os.Args[1] == "failover" {
		failover(os.Args[2], os.Args[3])
		return
	}
	if os.Args[1] == "application" {
		application(os.Args[2], os.Args[3], os.Args[4])
		return
	}
	config := clientv3.Config{Endpoints: []string{os.Args[1]}, DialTimeout: 30 * time.Second}
	if len(os.Args) > 2 {
		issuer, err := os.ReadFile(os.Args[2])
		must(err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(issuer)
		config.TLS = &tls.Config{RootCAs: roots}
	}
	client, err := clientv3.New(config)
	must(err)
	defer client.Close()
	context, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()

	watch := client.Watch(context, "go/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-watch
	_, err = client.Put(context, "go/key", "value")
	must(err)
	got, err := client.Get(context, "go/", clientv3.WithPrefix())
	must(err)
	fmt.Printf("get %s=%s\n", got.Kvs[0].Key, got.Kvs[0].Value)
	event := (<-watch).Events[0]
	fmt.Printf("watch %v %s\n", event.Type, event.Kv.Key)

	txn, err := client.Txn(context).
		If(clientv3.Compare(clientv3.Value("go/key"), "=", "value")).
		Then(clientv3.OpDelete("go/key")).Commit()
	must(err)
	fmt.Println("txn", txn.Succeeded, txn.Responses[0].GetResponseDeleteRange().Deleted)

	session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
	must(err)
	mutex := concurrency.NewMutex(session, "go-lock")
	must(mutex.Lock(context))
	must(mutex.Unlock(context))
	fmt.Println("lock")
	must(session.Close())
	status, err := client.Status(context, os.Args[1])
	must(err)
	reflect(context, client.ActiveConnection())
	fmt.Println("status", status.Version)
}

// Connects with the certificates in a directory of `quorlet credentials`.
func connect(endpoint string, credentials string) *clientv3.Client {
	secure, err := transport.TLSInfo{
		TrustedCAFile: credentials + "/ca.crt",
		CertFile:      credentials + "/client.crt",
		KeyFile:       credentials + "/client.key",
	}.ClientConfig()
	must(err)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: secure})
	must(err)
	return client
}

// Writes, watches the key "news" and renews a lease until it is killed.
func application(endpoint string, credentials string, ttlText string) {
	client := connect(endpoint, credentials)
	ttl, err := strconv.Atoi(ttlText)
	must(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	must(err)
	_, err = client.Put(context.Background(), "lease/go", "", clientv3.WithLease(session.Lease()))
	must(err)

	go func() {
		for response := range client.Watch(context.Background(), "news") {
			for _, event := range response.Events {
				fmt.Println("event", event.Kv.ModRevision, event.Kv.Version)
			}
		}
		must(fmt.Errorf("the watch has ended"))
	}()

	go func() {
		for number := 1; ; number++ {
			key := fmt.Sprintf("go/%d", number)
			limited, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			if response, err := client.Put(limited, key, ""); err == nil {
				fmt.Println("write", key, response.Header.MemberId)
			}
			cancel()
			time.Sleep(50 * time.Millisecond)
		}
	}()

	<-session.Done()
	must(fmt.Errorf("the lease was lost"))
}

// Holds a lock and a watch until the key "signal" is written, and then saves a snapshot.
func failover(endpoint string, credentials string) {
	client := connect(endpoint, credentials)
	context := context.Background()

	session, err := concurrency.NewSession(client)
	must(err)
	mutex := concurrency.NewMutex(session, "go-lock")
	must(mutex.Lock(context))
	watch := client.Watch(context, "signal", clientv3.WithCreatedNotify())
	<-watch
	fmt.Println("waiting")

	fmt.Printf("event %s\n", (<-watch).Events[0].Kv.Value)
	_, err = client.KeepAliveOnce(context, session.Lease())
	must(err)
	owned, err := client.Txn(context).If(mutex.IsOwner()).Commit()
	must(err)
	fmt.Println("owner", owned.Succeeded)
	must(mutex.Unlock(context))

	snapshot, err := client.Snapshot(context)
	must(err)
	file, err := os.Create(credentials + "/go.db")
	must(err)
	_, err = io.Copy(file, snapshot)
	must(err)
}

// What each user is told by the member at this address.
func users(endpoint string) {
	for _, user := range [][2]string{{"ann", "ann"}, {"root", "root"}, {"ann", "wrong"}, {"", ""}} {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   []string{endpoint},
			DialTimeout: 30 * time.Second,
			Username:    user[0],
			Password:    user[1],
		})
		if err != nil {
			fmt.Println(user[0], err)
			continue
		}
		context, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		for _, key := range []string{"a", "secret"} {
			_, putErr := client.Put(context, key, "go")
			got, getErr := client.Get(context, key)
			fmt.Println(user[0], key, putErr, getErr, got != nil && len(got.Kvs) == 1)
		}
		watched := <-client.Watch(context, "secret", clientv3.WithCreatedNotify())
		fmt.Println(user[0], "watch", watched.Created, watched.Err())
		cancel()
		client.Close()
	}
}

// What grpcurl asks of a server: its services, and the file that describes one of them.
func reflect(context context.Context, connection *grpc.ClientConn) {
	asked := []*reflection.ServerReflectionRequest{
		{MessageRequest: &reflection.ServerReflectionRequest_ListServices{}},
		{MessageRequest: &reflection.ServerReflectionRequest_FileContainingSymbol{
			FileContainingSymbol: "etcdserverpb.KV",
		}},
	}
	stream, err := reflection.NewServerReflectionClient(connection).ServerReflectionInfo(context)
	must(err)
	services, files := 0, 0
	for _, request := range asked {
		must(stream.Send(request))
		answer, err := stream.Recv()
		must(err)
		services += len(answer.GetListServicesResponse().GetService())
		files += len(answer.GetFileDescriptorResponse().GetFileDescriptorProto())
	}
	must(stream.CloseSend())
	fmt.Println("reflection", services > 5, files > 0)
}

func must(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}
