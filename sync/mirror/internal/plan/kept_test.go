package plan

import "testing"

func TestLosesAccess(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		was  Attrs // the file now belongs to 7:8
		want bool
	}{
		{Attrs{Mode: 0o644}, false},
		{Attrs{Mode: 0o600}, false},
		{Attrs{GID: 8, Mode: 0o640}, false},
		{Attrs{GID: 33, Mode: 0o640}, true},
		{Attrs{GID: 33, Mode: 0o664}, true},
		{Attrs{UID: 7, GID: 33, Mode: 0o644}, false},
		{Attrs{UID: 33, GID: 33, Mode: 0o444}, false},
		{Attrs{UID: 33, GID: 33, Mode: 0o644}, true},
		{Attrs{UID: 33, GID: 8, Mode: 0o440}, true},
	} {
		k := Kept{Owned: true, UID: c.was.UID, GID: c.was.GID}
		if got := k.LosesAccess(Attrs{UID: 7, GID: 8, Mode: c.was.Mode}); got != c.want {
			t.Errorf("%+v: %t", c.was, got)
		}
	}
}
