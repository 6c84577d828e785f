package datastore_test

import (
	"context"
	"fmt"
	"log"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"syncagent/agent/agenttest"
	"syncagent/agent/client"
	"syncagent/agent/client/datastore"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// A program that used go-ds-crdt changes only its constructor.
func Example() {
	socket, stop, err := agenttest.Start() // in a program: "/run/syncagent/agent.sock"
	must(err)
	defer stop()
	c, err := client.Dial(socket)
	must(err)
	defer c.Close()

	ctx := context.Background()
	changed := make(chan ds.Key, 1)
	// It was: crdt.New(store, ds.NewKey("/app"), dagService, broadcaster, options)
	store, err := datastore.New(ctx, c, ds.NewKey("/app"), &datastore.Options{
		PutHook: func(k ds.Key, _ []byte) { changed <- k },
	})
	must(err)
	defer store.Close()

	must(store.Put(ctx, ds.NewKey("/flags/search"), []byte("on")))
	fmt.Println("changed:", <-changed)
	for e, err := range ds.QueryIter(ctx, store, query.Query{Prefix: "/flags"}) {
		must(err)
		fmt.Printf("%s is %s\n", e.Key, e.Value)
	}
	// Output:
	// changed: /flags/search
	// /flags/search is on
}
