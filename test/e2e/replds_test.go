package e2e

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

// filesOfReplds makes what a user of replds has: an authority, certificates with three kinds of keys, an access list and a trigger.
const filesOfReplds = `
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.crt
echo subjectAltName=IP:127.0.0.1 >server.ext
issue() {
	openssl req -newkey $2 -nodes -subj /CN=$1 -keyout $1.key | openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -out $1.crt $3
}
issue server ec:ca.crt '-extfile server.ext'
issue acme ed25519
issue www rsa:2048
printf '%s\n' 's1 peer' 's2 peer' 's3 peer' 'acme /certs write' 'acme /certs read' 'www /certs read' >acls
mkdir renewed triggers
printf '{"path": "/certs", "command": "cp %s/certs/site.crt %s/loaded"}' "$PWD" "$PWD" >triggers/reload
`

const renewal = `openssl req -x509 -newkey ed25519 -nodes -subj /CN=site -keyout renewed/site.key -out renewed/site.crt; cat renewed/site.crt`

// The setup of docs/coming-from.md: clients with common names store and pull a renewed certificate, whichever server is dead.
func TestSetupOfReplds(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	user := process.NewHost(t, process.TempDir(t))
	user.Enter = []string{"env", "-u", "SYNCAGENT_CONFIG"} // it has no agent
	runScript(user, filesOfReplds)
	_, notes, _ := user.Run("acl", "import-replds", "acls")
	_, entries, found := strings.Cut(notes, "\nlocal_rules:")
	if !found || !strings.Contains(textOf(t, "../../docs/coming-from.md"), entries) {
		t.Fatalf("the manual has other entries than these:\n%s", notes)
	}
	f := process.NewFleet(t, "s1", "s2", "s3")
	var addresses []string
	for _, h := range f.Hosts {
		addresses = append(addresses, serveNames(h, user.Dir, entries))
	}
	f.StartWith(process.Everything)
	user.Enter = append(user.Enter, "SYNCAGENT_SERVER=https://"+strings.Join(addresses, ",https://"), "SYNCAGENT_CA=ca.crt")

	user.Background("mirror", "/certs", "certs", "--triggers-dir", "triggers", "--cert", "www.crt", "--key-file", "www.key")
	renew := func() {
		t.Helper()
		certificate := runScript(user, renewal)
		user.Must("import", "renewed", "/certs", "--wait", "2", "--cert", "acme.crt", "--key-file", "acme.key")
		process.Eventually(t, func() error { return process.FileIs(filepath.Join(user.Dir, "loaded"), certificate) })
	}
	renew()
	for _, h := range f.Hosts {
		h.Kill()
		renew()
		h.Start()
		f.Connect()
		f.Converge()
	}

	if _, errs, code := user.Run("put", "/certs/site.crt", "x", "--cert", "www.crt", "--key-file", "www.key"); code != 4 {
		t.Errorf("the reader writes: exit code %d, %s", code, errs)
	}
	awaitLog(f.Hosts[0], `signed a write.*cn:acme.*version`)
	if _, err := tls.Dial("tcp", addresses[0], &tls.Config{MaxVersion: tls.VersionTLS12}); err == nil {
		t.Error("TLS 1.2 is accepted")
	}
	awaitLog(f.Hosts[0], `handshake failed.*unsupported versions`)
}

// serveNames sets a host up to serve TLS with the files in dir and these entries of local_rules, and returns its address.
func serveNames(h *process.Host, dir, entries string) string {
	h.T.Helper()
	config := strings.Replace(textOf(h.T, h.Config()), "\nlocal_rules: []", "", 1) + "local_rules:" + entries
	if err := os.WriteFile(h.Config(), []byte(config), 0o600); err != nil {
		h.T.Fatal(err)
	}
	address := process.FreeAddress(h.T)
	h.Env = append(h.Env, "SYNCAGENT_API_TLS_LISTEN="+address, "SYNCAGENT_API_TLS_CLIENT_CA="+dir+"/ca.crt",
		"SYNCAGENT_API_TLS_CERT="+dir+"/server.crt", "SYNCAGENT_API_TLS_KEY="+dir+"/server.key")
	return address
}

// runScript runs lines of the shell in the folder of a host, and returns their output.
func runScript(h *process.Host, script string) string {
	h.T.Helper()
	var errs strings.Builder
	cmd := process.Command(h.Dir, "sh", "-ec", script)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		h.T.Fatalf("%v: %s", err, &errs)
	}
	return string(out)
}

func awaitLog(h *process.Host, pattern string) {
	h.T.Helper()
	process.Eventually(h.T, func() error {
		if !regexp.MustCompile(pattern).MatchString(textOf(h.T, h.Log())) {
			return fmt.Errorf("the log of %s has no %q", h.Name, pattern)
		}
		return nil
	})
}

func textOf(t testing.TB, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
