// Command exampleagents runs agents for the examples of package client. If these imported the agent, `go mod tidy` of every program
// that uses the client would download libp2p and badger.
//
// It prints a client.Target as JSON. At each line of its input, or at the end of it, it stops one agent and prints a line.
package main

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/agenttest"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/keys"
)

func main() {
	two := flag.Bool("two", false, "run two agents that serve TLS, instead of one with a socket")
	flag.Parse()
	start, count := oneAgent, 1
	if *two {
		start, count = twoAgents, 2
	}
	target, stop := start()
	must(json.NewEncoder(os.Stdout).Encode(target))
	input := bufio.NewScanner(os.Stdin)
	for range count {
		input.Scan()
		stop()
		fmt.Println("stopped")
	}
}

func oneAgent() (target client.Target, stop func()) {
	socket, end, err := agenttest.Start()
	must(err)
	return client.Target{Address: socket}, func() { must(end()) }
}

// twoAgents runs web1 and web2, and returns how to reach web1. Stop ends web1 when it is called first, and then the rest.
func twoAgents() (web1 client.Target, stop func()) {
	dir, err := os.MkdirTemp("", "syncagent-test-")
	must(err)
	cert, key := filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key")
	writeServerCert(cert, key)
	hosts, err := agenttest.NewHosts(dir, "web1", "web2")
	must(err)
	first, err := client.Dial(hosts[0].API.Socket)
	must(err)
	defer first.Close()
	var stops []func() error
	for i, c := range hosts {
		if i > 0 {
			id, err := first.Agent.ID(context.Background(), connect.NewRequest(&apiv1.IDRequest{}))
			must(err)
			c.Bootstrap = id.Msg.GetAddrs()
		}
		c.API.TLS.Listen, c.API.TLS.Cert, c.API.TLS.Key = "127.0.0.1:0", cert, key
		end, err := agenttest.Run(c)
		must(err)
		stops = append(stops, end)
	}
	for web1.Address == "" { // until they know each other
		r, err := first.Fleet.Hosts(context.Background(), connect.NewRequest(&apiv1.HostsRequest{}))
		must(err)
		if all := r.Msg.GetHosts(); len(all) == 2 && all[1].GetReport().GetApi() != "" {
			web1 = client.Target{Address: all[0].GetReport().GetApi(), Key: hosts[0].IdentityFile(), CA: cert}
		}
		time.Sleep(time.Millisecond)
	}
	return web1, func() {
		must(stops[0]())
		stops = stops[1:]
		if len(stops) == 0 {
			must(os.RemoveAll(dir))
		}
	}
}

// writeServerCert writes a certificate for this host that is its own authority.
func writeServerCert(cert, key string) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(err)
	t := keys.Template("test", 30*24*time.Hour)
	t.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	der, err := x509.CreateCertificate(rand.Reader, t, t, public, private)
	must(err)
	must(os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	der, err = x509.MarshalPKCS8PrivateKey(private)
	must(err)
	must(os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: keys.Block, Bytes: der}), 0o600))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
