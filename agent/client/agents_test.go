package client_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"syncagent/agent/client"
)

var scratch string // a directory for the whole run

func TestMain(m *testing.M) {
	var err error
	scratch, err = os.MkdirTemp("", "syncagent-test-")
	must(err)
	m.Run()
	must(os.RemoveAll(scratch))
}

var agentsProgram = sync.OnceValue(func() string {
	program := filepath.Join(scratch, "agents")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "syncagent/test/exampleagents")
	build.Stderr = os.Stderr
	must(build.Run())
	return program
})

// connect returns a client of an agent that runs for the example. In a program it is client.Dial alone.
func connect() (c *client.Client, stop func()) {
	target, end := startAgents(1)
	c, err := client.Dial(target.Address)
	must(err)
	return c, func() {
		c.Close()
		end()
	}
}

// twoAgents runs web1 and web2, and returns how to reach web1. Stop ends web1 when it is called first, and then web2.
func twoAgents() (web1 client.Target, stop func()) { return startAgents(2) }

// startAgents runs one or two agents in another process, so that this package does not import them. Each call of stop ends one.
func startAgents(count int) (first client.Target, stop func()) {
	cmd := exec.Command(agentsProgram(), fmt.Sprint("-two=", count == 2))
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	must(err)
	pipe, err := cmd.StdoutPipe()
	must(err)
	must(cmd.Start())
	output := bufio.NewReader(pipe)
	line, err := output.ReadBytes('\n')
	must(err)
	must(json.Unmarshal(line, &first))
	return first, func() {
		_, err := fmt.Fprintln(input)
		must(err)
		_, err = output.ReadBytes('\n')
		must(err)
		count--
		if count == 0 {
			must(cmd.Wait())
		}
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
