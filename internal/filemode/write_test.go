package filemode

import (
	"strings"
	"testing"
)

func TestDecide(t *testing.T) {
	fresh, public := Before{}, Before{State: Present}
	stored := func(mode uint16) Before { return Before{State: Present, Mode: mode} }
	unknown, unsynced := Before{State: Unknown}, Before{State: Unsynced}
	sets := func(mode uint16) Decision { return Decision{Mode: mode, Sets: true} }
	keeps := func(mode uint16) Decision { return Decision{Mode: mode} }
	owner, group := Closed(0).Enter(0o700), Closed(0).Enter(0o750)
	for _, c := range []struct {
		name    string
		write   Write
		before  Before
		want    Decision
		refusal Refusal
	}{
		{"renewal", Write{}, stored(0o600), keeps(0o600), 0},
		{"renewal after a delete", Write{}, Before{Mode: 0o600}, keeps(0o600), 0},
		{"renewal of a hidden value", Write{}, unknown, Decision{}, ModeUnknown},
		{"put on a new host", Write{}, unsynced, keeps(0), 0},
		{"named mode of a hidden value", Write{Named: true}, unknown, sets(0), 0},
		{"named mode closes", Write{Named: true, Mode: 0o600, PrivateTop: true}, public, sets(0o600), 0},
		{"restore does not open", Write{Named: true, Narrow: true, Mode: 0o644}, stored(0o600), keeps(0o600), 0},
		{"restore over a hidden value", Write{Named: true, Narrow: true, Mode: 0o644}, unknown, Decision{}, ModeUnknown},
		{"private restore over a hidden value", Write{Named: true, Narrow: true, Mode: 0o600}, unknown, sets(0o600), 0},

		{"new key", Write{Key: true}, fresh, sets(0o600), 0},
		{"new key from a read-only file", Write{Key: true, File: 0o444}, fresh, sets(0o600), 0},
		{"new key for a group", Write{Key: true, File: 0o640}, fresh, sets(0o640), 0},
		{"new key in a private top", Write{Key: true, File: 0o644, PrivateTop: true}, fresh, sets(0o600), 0},
		{"key at a public path", Write{Key: true}, public, keeps(0), 0},
		{"key that names a mode", Write{Key: true, Named: true}, fresh, sets(0), 0},
		{"key of an export", Write{Key: true, Listed: 0o644}, fresh, sets(0o644), 0},
		{"key on a new host", Write{Key: true}, unsynced, Decision{}, ModeUnknown},

		{"published script", Write{Offered: 0o755}, unsynced, sets(0o755), 0},
		{"published script over a private value", Write{Offered: 0o755}, stored(0o600), sets(0o700), 0},
		{"published script over a hidden value", Write{Offered: 0o755}, unknown, Decision{}, ModeUnknown},
		{"published read-only key", Write{Offered: 0o444, Key: true}, fresh, sets(0o600), 0},

		{"checkout", Write{File: 0o644}, stored(0o600), keeps(0o600), 0},
		{"script from git", Write{File: 0o775, FromGit: true}, stored(0o600), sets(0o700), 0},
		{"script over a hidden value", Write{File: 0o775, FromGit: true}, unknown, Decision{}, ModeUnknown},
		{"private file over a hidden value", Write{File: 0o600}, unknown, sets(0o600), 0},
		{"private subdirectory", Write{File: 0o644, Closed: owner}, fresh, sets(0o600), 0},
		{"script in a group's subdirectory", Write{File: 0o775, Closed: group}, fresh, sets(0o750), 0},
		{"group's subdirectory does not open", Write{File: 0o644, Closed: group}, stored(0o600), keeps(0o600), 0},
		{"subdirectory leaves the group in", Write{File: 0o640, Closed: owner}, stored(0o640), sets(0o640), 0},
		{"subdirectory does not let a group in", Write{File: 0o755, Closed: owner}, stored(0o600), sets(0o700), 0},
		{"subdirectory closes", Write{File: 0o644, Closed: owner}, public, Decision{}, WouldClose},
		{"file closes", Write{File: 0o640}, stored(0o755), Decision{}, WouldClose},
		{"export closes", Write{Listed: 0o600}, public, Decision{}, WouldClose},
		{"file may close", Write{File: 0o640, MayClose: true}, public, sets(0o640), 0},
		{"secret", Write{Fallback: 0o600}, fresh, sets(0o600), 0},
		{"secret with a mode", Write{Fallback: 0o600}, stored(0o644), keeps(0o644), 0},
		{"secret closes", Write{Fallback: 0o600}, public, Decision{}, WouldClose},

		{"private top", Write{File: 0o644, PrivateTop: true, MayClose: true}, fresh, Decision{}, TopPrivate},
		{"private top, existing path", Write{File: 0o644, PrivateTop: true}, public, keeps(0), 0},
		{"private top, private file", Write{File: 0o640, PrivateTop: true}, fresh, sets(0o640), 0},
		{"private top, deleted secret", Write{File: 0o644, PrivateTop: true}, Before{Mode: 0o600}, keeps(0o600), 0},
	} {
		got := Decide(c.write, c.before)
		if got.Refusal != c.refusal || (c.refusal == Accepted && got != c.want) {
			t.Errorf("%s: %+v, want %+v with refusal %d", c.name, got, c.want, c.refusal)
		}
	}
}

func TestKeyIsFoundWhereverTheValueIsCut(t *testing.T) {
	filler := strings.Repeat("certificate\n", 30)
	for text, want := range map[string]bool{
		"-----BEGIN PRIVATE KEY-----\nMIIE":                                       true,
		"\ufeff-----BEGIN ENCRYPTED PRIVATE KEY-----\r\nMIIE":                     true,
		"-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl" + filler:                      true,
		filler + "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED":        true,
		filler + "key: |\n  -----BEGIN EC PRIVATE KEY-----\n  MHcC\n" + filler:    true,
		"-----BEGIN PUBLIC KEY-----\nMIIB":                                        false,
		filler + "A key begins with -----BEGIN PRIVATE KEY-----\nand so on":       false,
		"-----BEGIN PRIVATE KEY-----\n...\n-----END PRIVATE KEY-----\nThat is it": false,
		`pem = "-----BEGIN PRIVATE KEY-----\n" + body`:                            false,
	} {
		if HasKey([]byte(text)) != want {
			t.Errorf("%q: want %t", text, want)
		}
		for size := 1; size < len(text); size++ {
			var f KeyFinder
			for at := 0; at < len(text); at += size {
				f.Add([]byte(text[at:min(at+size, len(text))]))
			}
			if f.Found != want {
				t.Fatalf("%q in parts of %d bytes: want %t", text, size, want)
			}
		}
	}
}
