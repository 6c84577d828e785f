package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"syncagent/test/process"
)

// consulServers runs three servers. The hosts have no Consul client, and ask the servers directly.
func consulServers(dir string) (*servers, error) { return consulCluster(dir, 3) }

func consulSocket(dir string, node int) string {
	return filepath.Join(dir, fmt.Sprint("consul", node, ".sock"))
}

// consulCluster runs servers that answer on loopback and at their consulSocket.
func consulCluster(dir string, nodes int) (*servers, error) {
	path, err := exec.LookPath("consul")
	if err != nil {
		return nil, fmt.Errorf("%w: consul is not installed (conda-forge has it)", errAbsent)
	}
	ports := freePorts(3 * nodes)
	s := &servers{gossip: fmt.Sprint("127.0.0.1:", ports[0])}
	for i := range nodes {
		home, own := filepath.Join(dir, fmt.Sprint("consul", i)), ports[3*i:]
		address := fmt.Sprint("127.0.0.", i+1) // newer versions open ports that older ones cannot be told to leave closed
		config := fmt.Sprintf(`{"server": true, "bootstrap_expect": %d, "node_name": "s%d", "data_dir": %q,
			"bind_addr": %q, "client_addr": %q, "addresses": {"http": %q}, "retry_join": [%q], "retry_interval": "200ms",
			"ports": {"serf_lan": %d, "server": %d, "http": %d, "serf_wan": -1, "dns": -1, "grpc": -1},
			"disable_update_check": true, "disable_anonymous_signature": true, "performance": {"raft_multiplier": 1}}`,
			nodes, i, home, address, address, address+" unix://"+consulSocket(dir, i), s.gossip, own[0], own[1], own[2])
		if err := os.WriteFile(home+".json", []byte(config), 0o600); err != nil {
			return nil, err
		}
		cmd := exec.Command(path, "agent", "-config-file", home+".json")
		cmd.Stderr = os.Stderr // its log goes to the standard output
		startProcess(cmd)
		s.urls, s.pids = append(s.urls, "http://"+net.JoinHostPort(address, fmt.Sprint(own[2]))), append(s.pids, cmd.Process.Pid)
	}
	s.put = func(name, value string) error { return consulPut(s.urls[0], "m/"+name, value) }
	for _, url := range s.urls {
		if err := process.Await(time.Minute, 100*time.Millisecond, func() error { return consulPut(url, "ready", "") }); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// consulClientAgent runs an agent that is a client of the servers. It returns its process and its URL, once it answers.
func consulClientAgent(dir string, s *servers) (pid int, url string) {
	const address = "127.0.0.9" // see consulCluster
	ports := freePorts(2)
	config := fmt.Sprintf(`{"node_name": "client", "data_dir": %q, "bind_addr": %[2]q, "client_addr": %[2]q, "retry_join": [%q], "retry_interval": "200ms",
		"ports": {"serf_lan": %d, "http": %d, "dns": -1, "grpc": -1}, "disable_update_check": true, "disable_anonymous_signature": true}`,
		filepath.Join(dir, "client"), address, s.gossip, ports[0], ports[1])
	cmd := exec.Command("consul", "agent", "-config-file", textFile(dir, "client.json", config))
	cmd.Stderr = os.Stderr
	startProcess(cmd)
	url = "http://" + net.JoinHostPort(address, fmt.Sprint(ports[1]))
	check(process.Await(time.Minute, 100*time.Millisecond, func() error { return consulPut(url, "ready", "") }))
	return cmd.Process.Pid, url
}

const consulTemplate = "consul-template"

var errNoConsulTemplate = fmt.Errorf("%w: consul-template is not installed (go install builds it)", errAbsent)

func consulTemplateServers(dir string) (*servers, error) {
	if _, err := exec.LookPath(consulTemplate); err != nil {
		return nil, errNoConsulTemplate
	}
	return consulServers(dir)
}

// consulTemplateHost is the hostProgram of the makers of Consul. It asks for no stale answers, like the bare watcher.
func consulTemplateHost(url, dir, command string, list bool) *exec.Cmd {
	text := `{{ key "m/` + hot + `" }}`
	if list {
		text = listTemplate
	}
	config := fmt.Sprintf(`{"consul": {"address": %q}, "max_stale": "0s", "vault": {"renew_token": false},
		"template": [{"contents": %q, "destination": %q, "command": %q}]}`, url, text, filepath.Join(dir, hot), command)
	file := dir + ".json"
	check(os.WriteFile(file, []byte(config), 0o600))
	return exec.Command(consulTemplate, "-config", file)
}

var consulClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

func consulPut(url, key, value string) error {
	r, err := http.NewRequest(http.MethodPut, url+"/v1/kv/"+key, strings.NewReader(value))
	if err != nil {
		return err
	}
	answer, err := consulClient.Do(r)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("consul: %s: %s", answer.Status, text)
	}
	return errors.Join(err, answer.Body.Close())
}

// followConsul calls fn with all values below /m, at first and after each change. A blocking query has no smaller answer.
func followConsul(url string, fn func(values map[string]string) error) error {
	for index := "0"; ; {
		answer, err := consulClient.Get(url + "/v1/kv/m/?recurse&index=" + index) //nolint:gosec // the server that the benchmark started
		if err != nil {
			return err
		}
		var entries []struct {
			Key   string
			Value []byte
		}
		if answer.StatusCode != http.StatusNotFound { // else there are none yet
			err = json.NewDecoder(answer.Body).Decode(&entries)
		}
		_, _ = io.Copy(io.Discard, answer.Body) // so that the connection stays
		if err := errors.Join(err, answer.Body.Close()); err != nil {
			return fmt.Errorf("consul: %s: %w", answer.Status, err)
		}
		index = cmp.Or(answer.Header.Get("X-Consul-Index"), index)
		values := make(map[string]string, len(entries))
		for _, e := range entries {
			values[strings.TrimPrefix(e.Key, "m/")] = string(e.Value)
		}
		if err := fn(values); err != nil {
			return err
		}
	}
}
