package startlimit

import "testing"

func TestAdvice(t *testing.T) {
	t.Parallel()
	const (
		tooOften = "Job for lb.service failed because start of the service was attempted too often.\n"
		exited   = "Job for lb.service failed because the control process exited with error code.\n"
		repair   = "; run: systemctl reset-failed lb.service; systemctl restart lb.service"
		surely   = "systemd's start limit refuses the restart" + repair
		perhaps  = "systemd's start limit may refuse the restart" + repair
	)
	for _, c := range []struct{ line, output, advice, exposed string }{
		{"systemctl restart lb", tooOften, surely, "lb"},
		{"/usr/local/bin/reload", "secret\n" + exited, perhaps, ""},
		{"TOKEN=secret /bin/systemctl -q restart lb.service && true", "", perhaps, "lb.service"},
		{"systemctl reload-or-restart lb.service", "", perhaps, ""},
		{"systemctl reset-failed lb; systemctl restart lb", exited, "", ""},
		{"systemctl reload lb", "", "", ""},
		{"nginx -s reload", "Job for $(reboot) failed", "", ""},
	} {
		if got := Advice([]string{"/bin/sh", "-c", c.line}, []byte(c.output)); got != c.advice {
			t.Errorf("%s: the advice is %q, want %q", c.line, got, c.advice)
		}
		if got := Exposed(c.line); got != c.exposed {
			t.Errorf("%s: it exposes %q, want %q", c.line, got, c.exposed)
		}
	}
}
