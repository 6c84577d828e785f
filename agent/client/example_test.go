package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"syncagent/agent/client"
)

func Example() {
	c, stop := connect() // client.Dial("/run/syncagent/agent.sock")
	defer stop()
	ctx := context.Background()
	if _, err := c.Put(ctx, "/app/flag", []byte("on")); err != nil {
		log.Fatal(err)
	}
	e, err := c.Get(ctx, "/app/flag")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s is %s, written by %s\n", e.Path, e.Value, e.Alias)
	_, err = c.Get(ctx, "/app/none")
	fmt.Println("not found:", errors.Is(err, client.ErrNotFound))
	// Output:
	// /app/flag is on, written by host1
	// not found: true
}

// A write can depend on what is there.
func ExampleClient_Put() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()
	first, err := c.Put(ctx, "/lock", []byte("me"), client.IfAbsent(), client.TTL(time.Hour))
	fmt.Println("taken:", err == nil)
	_, err = c.Put(ctx, "/lock", []byte("you"), client.IfAbsent())
	fmt.Println("free:", !errors.Is(err, client.ErrPrecondition))
	_, err = c.Delete(ctx, "/lock", client.IfVersion(first))
	fmt.Println("given back:", err == nil)
	// Output:
	// taken: true
	// free: false
	// given back: true
}

// A key and its certificate change together: no agent ever shows one without the other.
func ExampleClient_Batch() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()
	_, err := c.Batch(ctx,
		client.Put("/certs/web/tls.key", []byte("key"), client.Mode(0o600)),
		client.Put("/certs/web/tls.crt", []byte("certificate")),
		client.Delete("/certs/web/tls.csr", client.AllowMissing()),
	)
	if err != nil {
		log.Fatal(err)
	}
	for e, err := range c.List(ctx, "/certs") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(e.Path, e.Size, e.Mode)
	}
	// Output:
	// /certs/web/tls.crt 11 ----------
	// /certs/web/tls.key 3 -rw-------
}

// The loop gets the present state, then every change.
func ExampleClient_Watch() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()
	if _, err := c.Put(ctx, "/app/flag", []byte("on")); err != nil {
		log.Fatal(err)
	}
	for e, err := range c.Watch(ctx, "/app", client.Values()) {
		if err != nil {
			log.Fatal(err)
		}
		switch e.Type {
		case client.EventPut:
			fmt.Printf("%s is %s\n", e.Path, e.Value)
		case client.EventSynced:
			fmt.Println("that is all for now")
			if _, err := c.Delete(ctx, "/app/flag"); err != nil {
				log.Fatal(err)
			}
		case client.EventDelete:
			fmt.Println(e.Path, "is gone")
			return
		}
	}
	// Output:
	// /app/flag is on
	// that is all for now
	// /app/flag is gone
}

// Values that need not be in memory are written from a reader, and read by one.
func ExampleClient_PutFrom() {
	c, stop := connect()
	defer stop()
	ctx := context.Background()
	if _, err := c.PutFrom(ctx, "/images/boot", strings.NewReader(strings.Repeat("x", 1<<20))); err != nil {
		log.Fatal(err)
	}
	e, r, err := c.Open(ctx, "/images/boot")
	if err != nil {
		log.Fatal(err)
	}
	defer r.Close()
	fmt.Println(e.Path, "has", e.Size, "bytes")
	// Output:
	// /images/boot has 1048576 bytes
}

// A program on a host without an agent is given the address of one agent, and finds the others by it.
func ExampleDialNetwork() {
	web1, stop := twoAgents() // client.Target{Address: "https://web1.example.com:7426", Key: "deploy.key", CA: "ca.crt"}
	defer stop()
	ctx := context.Background()
	c, err := client.DialNetwork(ctx, web1)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fmt.Println("agents:", c.Agents())
	if _, err := c.Put(ctx, "/app/flag", []byte("on"), client.Wait(2)); err != nil {
		log.Fatal(err)
	}
	stop() // web1 is lost
	e, err := c.Get(ctx, "/app/flag")
	if err != nil {
		log.Fatal(err)
	}
	_, err = c.Put(ctx, "/app/flag", []byte("off"))
	fmt.Printf("it was %s, and can be written: %v\n", e.Value, err == nil)
	// Output:
	// agents: 2
	// it was on, and can be written: true
}
