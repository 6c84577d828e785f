package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

const (
	readKeys    = 10_000
	readSize    = 100 // bytes of each value
	readCallers = 16
	readPrefix  = "/m/"

	// handlerVariable names the socket at which a second process of this program is the bare handler.
	handlerVariable = "SYNCAGENT_BENCH_HANDLER"
)

// readWay is a way to read from one server, which has a process of its own.
type readWay struct {
	name, goal string
	start      func(dir string, values map[string]string) (pid int, get getter, err error) // values are by name, below readPrefix
}

// getter reads a value.
type getter func(path string) ([]byte, error)

var readWays = []readWay{
	{"syncagent, `GET /v1/kv`", "10k, stretch 20k", agentReads(rawGet)},
	{"syncagent, `KV.Get`", "10k, stretch 20k", agentReads(connectGet)},
	{"syncagent, `client.Get` in Go", "", agentReads(clientGet)},
	{"etcd, serializable", "", etcdReads},
	{"Consul", "", consulReads},
	{"a bare Go HTTP handler", "", handlerReads},
}

// measure returns the reads a second, and the server's CPU time for each in microseconds.
func (w readWay) measure(dir string) (rate, cpu float64, err error) {
	values := map[string]string{}
	for i := range scaled(readKeys) {
		values[strconv.Itoa(i)] = fmt.Sprintf("%0*d", readSize, i)
	}
	pid, get, err := w.start(dir, values)
	if err != nil {
		return 0, 0, err
	}
	before, _ := scheduled([]int{pid})
	began := time.Now()
	rate, err = countFor(readCallers, func(i int) error {
		value, err := get(readPrefix + strconv.Itoa(spread(i, len(values))))
		if err == nil && len(value) != readSize {
			return fmt.Errorf("read %d bytes, want %d", len(value), readSize)
		}
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	reads := rate * time.Since(began).Seconds()
	after, _ := scheduled([]int{pid})
	return rate, float64((after - before).Microseconds()) / reads, nil
}

// figure is the row of the longer table.
func (w readWay) figure() figure {
	f := figure{name: "read by 16 callers: " + w.name, goal: w.goal, unit: "/s"}
	if w.goal != "" {
		f.floor = "the row of the bare handler"
	}
	f.measure = func(dir string) (float64, string, error) {
		rate, cpu, err := w.measure(dir)
		return rate, fmt.Sprintf("%.0f µs of the server's CPU time each", cpu), err
	}
	return f
}

// readJobs measure the page's table of reads.
func readJobs() (jobs []job) {
	for _, w := range readWays {
		jobs = append(jobs, job{"reads, " + w.name, time.Minute, func(dir string, _ sizes, r results) error {
			rate, cpu, err := w.measure(dir)
			if err == nil {
				r["reads, "+w.name], r["read CPU, "+w.name] = rate, cpu
			}
			return err
		}})
	}
	return jobs
}

func agentReads(get func(h *process.Host, path string) ([]byte, error)) func(string, map[string]string) (int, getter, error) {
	return func(_ string, values map[string]string) (int, getter, error) {
		h := processes(1)[0]
		loadBelowM(h, values)
		return h.Agent.Process.Pid, func(path string) ([]byte, error) { return get(h, path) }, nil
	}
}

func rawGet(h *process.Host, path string) ([]byte, error) { return httpGet(h.Client.HTTP(), path) }

func connectGet(h *process.Host, path string) ([]byte, error) {
	r, err := h.Client.KV.Get(context.Background(), connect.NewRequest(&apiv1.GetRequest{Path: path}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetEntry().GetValue(), nil
}

func clientGet(h *process.Host, path string) ([]byte, error) {
	e, err := h.Client.Get(context.Background(), path)
	if err != nil {
		return nil, err
	}
	return e.Value, nil
}

// etcdReads asks for serializable reads, which are etcd's fastest. Like ours, they come from the local copy.
func etcdReads(dir string, values map[string]string) (int, getter, error) {
	s, err := etcdCluster(dir, 1)
	if err != nil {
		return 0, nil, err
	}
	ranges := newEtcdClient(s.urls[0]).call("KV/Range")
	get := func(path string) ([]byte, error) {
		request := appendField(nil, 1, []byte(path))                                               // key
		request = protowire.AppendVarint(protowire.AppendTag(request, 7, protowire.VarintType), 1) // serializable
		r, err := ranges.CallUnary(context.Background(), connect.NewRequest(&message{request}))
		if err != nil {
			return nil, err
		}
		return firstField(firstField(r.Msg.bytes, 2), 5), nil // kvs.value
	}
	return s.pids[0], get, s.load(values)
}

func consulReads(dir string, values map[string]string) (int, getter, error) {
	s, err := consulCluster(dir, 1)
	if err != nil {
		return 0, nil, err
	}
	c := socketClient(consulSocket(dir, 0))
	return s.pids[0], func(path string) ([]byte, error) { return httpGet(c, path+"?raw") }, s.load(values)
}

// handlerReads shows what HTTP alone costs.
func handlerReads(dir string, _ map[string]string) (int, getter, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, nil, err
	}
	socket := filepath.Join(dir, "handler.sock")
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = []string{handlerVariable + "=" + socket}, os.Stderr
	startProcess(cmd)
	c := socketClient(socket)
	get := func(path string) ([]byte, error) { return httpGet(c, path) }
	return cmd.Process.Pid, get, wait(func() error {
		_, err := get("/")
		return err
	})
}

// bareHandler answers every request with the same value.
func bareHandler(socket string) error {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	value := make([]byte, readSize)
	answer := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(value) } // the caller checks what arrives
	server := http.Server{Handler: http.HandlerFunc(answer), ReadHeaderTimeout: time.Minute}
	return server.Serve(listener)
}

func socketClient(socket string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: readCallers, DisableCompression: true}}
}

// httpGet reads from the server that c is bound to. Consul has the same URLs as an agent.
func httpGet(c *http.Client, path string) ([]byte, error) {
	r, err := c.Get("http://agent/v1/kv" + path)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close() //nolint:errcheck // read only
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", path, r.Status)
	}
	return io.ReadAll(r.Body)
}
