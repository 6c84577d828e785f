package systemd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"

	"syncagent/agent/api"
)

// Ctl runs systemctl, and returns its output.
func Ctl(ctx context.Context, args ...string) (string, error) {
	if standIn, ok := ctx.Value(standInKey{}).(StandIn); ok {
		return standIn(args), nil
	}
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return "", api.Errorf("no_systemd", "there is no systemd here, which services need")
	}
	if err != nil {
		f := api.Errorf("systemd", "systemctl %s: %s", strings.Join(args, " "), cmp.Or(strings.TrimSpace(string(out)), err.Error()))
		if os.Geteuid() != 0 {
			return "", f.WithHint("run this as root")
		}
		return "", f
	}
	return string(out), nil
}
