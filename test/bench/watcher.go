package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protowire"
)

// watcherVariable makes this program the watcher of the peer that it names.
const watcherVariable = "BENCH_WATCHER"

// watcher is the least that a user of etcd or Consul has to write: it puts the values below /m into files, durably, and runs a command.
// It knows no deletes, modes or retries, and forgets a command that a crash interrupts. With list it renders listTemplate instead.
func watcher(system, url, dir, command string, list bool) error {
	all := map[string]string{}
	type entry struct{ Key, Value string }
	text := template.Must(template.New("").Funcs(template.FuncMap{"ls": func(string) (entries []entry) {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			entries = append(entries, entry{name, all[name]})
		}
		return entries
	}}).Parse(listTemplate))
	changed := func(values map[string]string) error {
		if len(values) == 0 {
			return nil
		}
		if list {
			maps.Copy(all, values)
			var out strings.Builder
			if err := text.Execute(&out, nil); err != nil {
				return err
			}
			values = map[string]string{hot: out.String()}
		}
		if err := placeFiles(dir, values); err != nil {
			return err
		}
		return exec.Command("/bin/sh", "-c", command).Run() //nolint:gosec // the command of the benchmark
	}
	switch system {
	case "etcd":
		return followEtcd(url, changed)
	case "Consul":
		return followConsul(url, changed)
	}
	for input := bufio.NewReader(os.Stdin); ; {
		var name, value string
		if _, err := fmt.Fscanf(input, "%q %q\n", &name, &value); err != nil {
			return err
		}
		if err := changed(map[string]string{name: value}); err != nil {
			return err
		}
	}
}

// placeFiles writes, syncs and renames files, eight at a time, and then syncs their directories.
func placeFiles(root string, files map[string]string) error {
	var placing errgroup.Group
	placing.SetLimit(8)
	dirs := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(root, name)
		dirs[filepath.Dir(path)] = true
		placing.Go(func() error { return placeFile(path, files[name]) })
	}
	if err := placing.Wait(); err != nil {
		return err
	}
	for dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func placeFile(path, content string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	return errors.Join(err, f.Sync(), f.Close(), os.Rename(f.Name(), path))
}

// followEtcd calls fn with the values below /m, and then with those that change. It reads them first, and watches from there.
func followEtcd(url string, fn func(values map[string]string) error) error {
	ctx, c := context.Background(), newEtcdClient(url)
	keys := appendField(appendField(nil, 1, []byte("/m/")), 2, []byte("/m0")) // key and range_end of both requests
	valuesOf := func(keyValues [][]byte) map[string]string {
		values := map[string]string{}
		for _, kv := range keyValues { // key = 1, value = 5
			values[strings.TrimPrefix(string(firstField(kv, 1)), "/m/")] = string(firstField(kv, 5))
		}
		return values
	}
	all, err := c.call("KV/Range").CallUnary(ctx, connect.NewRequest(&message{keys}))
	if err != nil {
		return err
	}
	if err := fn(valuesOf(fields(all.Msg.bytes, 2))); err != nil { // kvs
		return err
	}
	revision, _ := protowire.ConsumeVarint(firstField(firstField(all.Msg.bytes, 1), 3)) // header.revision
	keys = protowire.AppendVarint(protowire.AppendTag(keys, 3, protowire.VarintType), revision+1)
	stream := c.watches.CallBidiStream(ctx)
	if err := stream.Send(&message{appendField(nil, 1, keys)}); err != nil {
		return err
	}
	for {
		m, err := stream.Receive()
		if err != nil {
			return err
		}
		var changed [][]byte
		for _, event := range fields(m.bytes, 11) {
			changed = append(changed, firstField(event, 2)) // kv
		}
		if err := fn(valuesOf(changed)); err != nil {
			return err
		}
	}
}

// fields returns the contents of a repeated field of a message, up to the first error in it.
func fields(b []byte, want protowire.Number) (all [][]byte) {
	for len(b) > 0 {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			break
		}
		value := b[protowire.SizeTag(number):size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if number == want {
			all = append(all, value)
		}
		b = b[size:]
	}
	return all
}

func firstField(b []byte, want protowire.Number) []byte {
	if all := fields(b, want); len(all) > 0 {
		return all[0]
	}
	return nil
}
