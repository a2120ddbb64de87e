// etcdload: closed-loop load generator for etcd-v3-compatible servers, built on the
// official clientv3. One clientv3.Client per connection; --clients goroutines share
// the connections round robin; each goroutine has one request outstanding.
//
// Build it with Go 1.27 or later, from the repository's root:
//
//	go build -C bench/load/etcdload -o "$PWD/.build/etcdload"
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io/ioutil"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
)

var (
	mode      = flag.String("mode", "put", "put | range | txn-put | txn-cas | mixed | watch | lease | prefix")
	endpoints = flag.String("endpoints", "127.0.0.1:2379", "comma separated")
	targetL   = flag.Bool("target-leader", false, "connect only to the leader")
	conns     = flag.Int("conns", 1, "connections")
	clients   = flag.Int("clients", 1, "concurrent closed-loop clients")
	total     = flag.Int("total", 10000, "operations")
	keySize   = flag.Int("key-size", 8, "key bytes (>= 8)")
	valSize   = flag.Int("val-size", 256, "value bytes")
	keySpace  = flag.Int("key-space", 10000, "distinct keys")
	seq       = flag.Bool("sequential", false, "sequential keys rather than random")
	serial    = flag.Bool("serializable", false, "serializable (local) reads")
	limit     = flag.Int64("limit", 0, "prefix mode: range limit (0: none)")
	ratio     = flag.Float64("rw", 4, "mixed: reads per write")
	txnOps    = flag.Int("txn-ops", 1, "ops per txn")
	watchers  = flag.Int("watchers", 100, "watch: watchers on the key")
	streams   = flag.Int("watch-streams", 0, "watch: separate watch streams per connection (0: one)")
	rate      = flag.Float64("rate", 0, "total ops/s limit (0: unlimited)")
	prefill   = flag.Bool("prefill", false, "put every key once first (not measured)")
	pids      = flag.String("pids", "", "server pids whose CPU and RSS are reported")
	warm      = flag.Int("warmup", 0, "operations not measured")
	jsonOut   = flag.Bool("json", false, "one JSON line")
	prefix    = flag.String("prefix", "", "start of every key")
	firstID   = flag.Int64("first-lease", 0, "first of consecutive lease IDs (0: the server chooses)")
	label     = flag.String("label", "", "label in the output")
)

func key(i int) string {
	b := make([]byte, *keySize)
	binary.BigEndian.PutUint64(b[*keySize-8:], uint64(i))
	return *prefix + string(b)
}

type procStat struct{ u, s, rss, busy, steal float64 }

func statPids() (out procStat) {
	if b, err := ioutil.ReadFile("/proc/stat"); err == nil {
		f := strings.Fields(strings.SplitN(string(b), "\n", 2)[0])
		for i, x := range f[1:] {
			v, _ := strconv.ParseFloat(x, 64)
			switch i {
			case 0, 1, 2, 5, 6:
				out.busy += v / 100
			case 7:
				out.steal += v / 100
			}
		}
	}
	for _, p := range strings.Split(*pids, ",") {
		if p == "" {
			continue
		}
		b, err := ioutil.ReadFile("/proc/" + p + "/stat")
		if err != nil {
			continue
		}
		f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+2:]))
		u, _ := strconv.ParseFloat(f[11], 64)
		s, _ := strconv.ParseFloat(f[12], 64)
		r, _ := strconv.ParseFloat(f[21], 64)
		out.u += u / 100
		out.s += s / 100
		out.rss += r * 4096 / 1048576
	}
	return
}

func selfCPU() float64 {
	var ru syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &ru)
	return float64(ru.Utime.Sec+ru.Stime.Sec) + float64(ru.Utime.Usec+ru.Stime.Usec)/1e6
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "etcdload:", err)
		os.Exit(1)
	}
}

func dial(ep []string) *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{Endpoints: ep})
	must(err)

	// The client would connect at its first request, which may be a measured one.
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn := c.ActiveConnection()
	conn.Connect()
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			must(fmt.Errorf("cannot connect to %s: %w", strings.Join(ep, ","), ctx.Err()))
		}
	}
	return c
}

func report(name string, n int, el time.Duration, lats []int64, before, after procStat, cpu float64, errs int64, extra map[string]float64) {
	sort.Slice(lats, func(i, j int) bool { return lats[i] < lats[j] })
	q := func(p float64) float64 {
		if len(lats) == 0 {
			return 0
		}
		i := int(p * float64(len(lats)))
		if i >= len(lats) {
			i = len(lats) - 1
		}
		return float64(lats[i]) / 1e6
	}
	var sum float64
	for _, l := range lats {
		sum += float64(l)
	}
	avg := 0.0
	if len(lats) > 0 {
		avg = sum / float64(len(lats)) / 1e6
	}
	scpu := after.u + after.s - before.u - before.s
	m := map[string]interface{}{"label": name, "ops": n, "secs": el.Seconds(), "qps": float64(n) / el.Seconds(),
		"avg_ms": avg, "p50_ms": q(.5), "p90_ms": q(.9), "p99_ms": q(.99), "p999_ms": q(.999), "max_ms": q(1),
		"client_cpu_per_100k": cpu / float64(n) * 1e5, "server_cpu_per_100k": scpu / float64(n) * 1e5,
		"server_sys_per_100k": (after.s - before.s) / float64(n) * 1e5,
		"server_rss_mb":       after.rss, "errors": errs}
	// CPU cores busy with anything but the load generator and the given pids, and stolen
	m["other_cores"] = (after.busy - before.busy - scpu - cpu) / el.Seconds()
	m["steal_cores"] = (after.steal - before.steal) / el.Seconds()
	for k, v := range extra {
		m[k] = v
	}
	if *jsonOut {
		b, _ := json.Marshal(m)
		fmt.Println(string(b))
		return
	}
	fmt.Printf("%-28s %9.0f op/s  avg %7.2f p50 %7.2f p90 %7.2f p99 %7.2f p99.9 %7.2f max %7.2f ms | cpu s/100k: client %5.2f server %5.2f (sys %5.2f) rss %4.0f MB err %d | other %.2f steal %.2f",
		name, m["qps"], avg, q(.5), q(.9), q(.99), q(.999), q(1), m["client_cpu_per_100k"], m["server_cpu_per_100k"], m["server_sys_per_100k"], after.rss, errs, m["other_cores"], m["steal_cores"])
	for k, v := range extra {
		fmt.Printf(" %s=%.1f", k, v)
	}
	fmt.Println()
}

func main() {
	flag.Parse()
	eps := strings.Split(*endpoints, ",")
	ctx := context.Background()
	if *targetL {
		for _, ep := range eps {
			c := dial([]string{ep})
			st, err := c.Status(ctx, ep)
			must(err)
			if st.Leader == st.Header.MemberId {
				eps = []string{ep}
				c.Close()
				break
			}
			c.Close()
		}
	}
	cs := make([]*clientv3.Client, *conns)
	for i := range cs {
		// pin each connection to one endpoint, round robin
		cs[i] = dial([]string{eps[i%len(eps)]})
	}
	name := *label
	if name == "" {
		name = fmt.Sprintf("%s c%d/%d", *mode, *conns, *clients)
	}
	val := make([]byte, *valSize)
	rand.New(rand.NewSource(1)).Read(val)
	sval := string(val)

	if *prefill {
		var wg sync.WaitGroup
		var next int64
		for w := 0; w < 200; w++ {
			wg.Add(1)
			go func(c *clientv3.Client) {
				defer wg.Done()
				for {
					i := int(atomic.AddInt64(&next, 1)) - 1
					if i >= *keySpace {
						return
					}
					_, err := c.Put(ctx, key(i), sval)
					must(err)
				}
			}(cs[w%len(cs)])
		}
		wg.Wait()
	}

	if *mode == "watch" {
		runWatch(ctx, cs, name)
		return
	}
	leases := []clientv3.LeaseID{}
	if *mode == "lease" {
		for i := 0; i < *clients; i++ {
			request := &pb.LeaseGrantRequest{TTL: 600}
			if *firstID != 0 {
				request.ID = *firstID + int64(i)
			}
			l, err := clientv3.RetryLeaseClient(cs[i%len(cs)]).LeaseGrant(ctx, request)
			must(err)
			leases = append(leases, clientv3.LeaseID(l.ID))
		}
	}
	op := func(c *clientv3.Client, w int, i int, r *rand.Rand) error {
		k := i % *keySpace
		if !*seq {
			k = r.Intn(*keySpace)
		}
		var ropts []clientv3.OpOption
		if *serial {
			ropts = append(ropts, clientv3.WithSerializable())
		}
		switch *mode {
		case "put":
			_, err := c.Put(ctx, key(k), sval)
			return err
		case "range":
			_, err := c.Get(ctx, key(k), ropts...)
			return err
		case "prefix":
			ropts = append(ropts, clientv3.WithRange(key(k+int(*limit))), clientv3.WithLimit(*limit))
			_, err := c.Get(ctx, key(k), ropts...)
			return err
		case "txn-put":
			ops := make([]clientv3.Op, *txnOps)
			for j := range ops {
				ops[j] = clientv3.OpPut(key((k+j)%*keySpace), sval)
			}
			_, err := c.Txn(ctx).Then(ops...).Commit()
			return err
		case "txn-cas":
			_, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Version(key(k)), ">", -1)).
				Then(clientv3.OpPut(key(k), sval)).Else(clientv3.OpGet(key(k))).Commit()
			return err
		case "mixed":
			if r.Float64() < *ratio/(*ratio+1) {
				_, err := c.Get(ctx, key(k), ropts...)
				return err
			}
			_, err := c.Put(ctx, key(k), sval)
			return err
		case "lease":
			_, err := c.KeepAliveOnce(ctx, leases[w])
			return err
		}
		panic("mode")
	}

	phase := func(n int) ([]int64, time.Duration, int64) {
		lats := make([]int64, n)
		var next, errs int64
		var wg sync.WaitGroup
		t0 := time.Now()
		for w := 0; w < *clients; w++ {
			wg.Add(1)
			go func(w int) {
				defer wg.Done()
				r := rand.New(rand.NewSource(int64(w) + 7))
				c := cs[w%len(cs)]
				for {
					i := int(atomic.AddInt64(&next, 1)) - 1
					if i >= n {
						return
					}
					st := time.Now()
					if *rate > 0 { // open loop: latency from the intended start
						st = t0.Add(time.Duration(float64(i) / *rate * 1e9))
						if d := time.Until(st); d > 0 {
							time.Sleep(d)
						}
					}
					if err := op(c, w, i, r); err != nil {
						if atomic.AddInt64(&errs, 1) < 4 {
							fmt.Fprintln(os.Stderr, "error:", err)
						}
					}
					lats[i] = int64(time.Since(st))
				}
			}(w)
		}
		wg.Wait()
		return lats, time.Since(t0), errs
	}
	if *warm > 0 {
		phase(*warm)
	}
	b, c0 := statPids(), selfCPU()
	lats, el, errs := phase(*total)
	report(name, *total, el, lats, b, statPids(), selfCPU()-c0, errs, nil)
}

func runWatch(ctx context.Context, cs []*clientv3.Client, name string) {
	k := *prefix + "watch-fanout-key"
	var got int64
	want := int64(*watchers) * int64(*total)
	done := make(chan struct{})
	lats := make([]int64, want)
	var created sync.WaitGroup
	for i := 0; i < *watchers; i++ {
		c := cs[i%len(cs)]
		wctx := ctx
		if *streams > 0 {
			// clientv3 keeps one watch stream per distinct outgoing metadata
			wctx = metadata.AppendToOutgoingContext(ctx, "watch-stream", strconv.Itoa(i%*streams))
			wctx = clientv3.WithRequireLeader(wctx)
		}
		created.Add(1)
		ch := c.Watch(wctx, k, clientv3.WithCreatedNotify())
		go func() {
			first := true
			for r := range ch {
				if r.Created && first {
					first = false
					created.Done()
				}
				now := time.Now().UnixNano()
				for _, ev := range r.Events {
					n := atomic.AddInt64(&got, 1)
					lats[n-1] = now - int64(binary.BigEndian.Uint64(ev.Kv.Value))
					if n == want {
						close(done)
					}
				}
			}
		}()
	}
	created.Wait()
	b, c0 := statPids(), selfCPU()
	t0 := time.Now()
	var next int64
	var wg sync.WaitGroup
	for w := 0; w < *clients; w++ {
		wg.Add(1)
		go func(c *clientv3.Client) {
			defer wg.Done()
			for {
				i := atomic.AddInt64(&next, 1) - 1
				if i >= int64(*total) {
					return
				}
				if *rate > 0 {
					if d := time.Until(t0.Add(time.Duration(float64(i) / *rate * 1e9))); d > 0 {
						time.Sleep(d)
					}
				}
				v := make([]byte, *valSize)
				binary.BigEndian.PutUint64(v, uint64(time.Now().UnixNano()))
				_, err := c.Put(ctx, k, string(v))
				must(err)
			}
		}(cs[w%len(cs)])
	}
	wg.Wait()
	putEl := time.Since(t0)
	select {
	case <-done:
	case <-time.After(60 * time.Second):
		fmt.Fprintln(os.Stderr, "watch: timed out with", atomic.LoadInt64(&got), "of", want)
	}
	el := time.Since(t0)
	n := int(atomic.LoadInt64(&got))
	report(name, n, el, lats[:n], b, statPids(), selfCPU()-c0, want-int64(n), map[string]float64{"puts_per_s": float64(*total) / putEl.Seconds()})
}
