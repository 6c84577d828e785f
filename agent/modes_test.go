package agent_test

import (
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"syncagent/agent/client"
	"syncagent/internal/test/testkit"
)

const madeUpKey = "-----BEGIN PRIVATE KEY-----\nmadeup\n-----END PRIVATE KEY-----\n"

// writers returns the ways to put a value without a mode through the agent that may not read it.
func (u unevenAgents) writers(t *testing.T) map[string]func(path, value string) error {
	t.Helper()
	socket, err := client.Dial(u.narrow.config.API.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	signing := socket.WithKey(u.wide.keys["writer"], "")
	put := func(c *client.Client, padding int) func(path, value string) error {
		return func(path, value string) error {
			_, err := c.Put(t.Context(), path, []byte(strings.Repeat("\n", padding)+value))
			return err
		}
	}
	const large = 300 << 10
	return map[string]func(path, value string) error{
		"put": put(socket, 0), "upload": put(socket, large), "signed": put(signing, 0), "signed-upload": put(signing, large),
		"http": func(path, value string) error {
			status, body := u.narrow.raw(http.MethodPut, path, strings.NewReader(value))
			switch {
			case status == http.StatusNoContent:
				return nil
			case status == http.StatusConflict && strings.Contains(string(body), "mode_unknown"):
				return client.ErrModeUnknown
			}
			return errors.New(string(body))
		},
	}
}

func TestHostThatMayOnlyWriteOpensNoValue(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	u := newUnevenAgents(t)
	wide, err := client.Dial(u.wide.config.API.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer wide.Close()
	writers := u.writers(t)
	for name := range writers {
		for _, path := range []string{"/app/secret/", "/app/deleted/", "/app/later/"} {
			if _, err := wide.Put(t.Context(), path+name, []byte("old"), client.Mode(0o640)); err != nil {
				t.Fatal(err)
			}
		}
		u.wide.remove("/app/deleted/" + name)
		u.wide.mustPut("/app/page/"+name, "old")
		if _, err := wide.Put(t.Context(), "/app/open/"+name, []byte(madeUpKey+"old"), client.DefaultMode()); err != nil {
			t.Fatal(err)
		}
		bundle := strings.Repeat("certificate\n", 30_000) + madeUpKey + "old"
		if _, err := wide.Put(t.Context(), "/app/bundle/"+name, []byte(bundle), client.DefaultMode()); err != nil {
			t.Fatal(err)
		}
	}
	u.settle(t)

	wants := map[string]fs.FileMode{}
	for name, put := range writers {
		for dir, want := range map[string]fs.FileMode{"secret": 0o640, "deleted": 0o640, "open": 0, "bundle": 0, "new": 0o600} {
			path := "/app/" + dir + "/" + name
			if err := put(path, madeUpKey); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
			wants[path] = want
		}
		if err := put("/app/page/"+name, madeUpKey); !errors.Is(err, client.ErrModeUnknown) {
			t.Errorf("%s of a key over a public page ends with %v", name, err)
		}
	}
	u.settle(t)
	for path, want := range wants {
		eventually(t, path+" arrives", func() bool {
			e, err := wide.Get(t.Context(), path)
			arrived := err == nil && strings.HasSuffix(string(e.Value), madeUpKey)
			if arrived && e.Mode != want {
				t.Errorf("%s has the mode %04o, want %04o", path, e.Mode, want)
			}
			return arrived
		})
	}

	u.narrow.cutOff()
	t.Run("cut off", func(t *testing.T) {
		for name, put := range writers {
			t.Run(name, func(t *testing.T) {
				t.Parallel() // each refusal waits for another host
				if err := put("/app/later/"+name, "new"); !errors.Is(err, client.ErrModeUnknown) {
					t.Errorf("a put over a hidden value ends with %v", err)
				}
				if err := errors.Join(put("/app/secret/"+name, "renewed"), put("/app/fresh/"+name, "1")); err != nil {
					t.Error(err)
				}
			})
		}
	})
}
