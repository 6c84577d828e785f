package filemode

import (
	"io/fs"
	"strings"
	"testing"
	"testing/iotest"
)

func TestDecide(t *testing.T) {
	fresh, public := Before{}, Before{State: Present}
	stored := func(mode uint16) Before { return Before{State: Present, Mode: mode} }
	deleted := func(mode uint16) Before { return Before{Mode: mode, Ended: true} }
	keyless, unknown, unsynced := Before{State: Present, Keyless: true}, Before{State: Unknown}, Before{State: Unsynced}
	sets := func(mode uint16) Decision { return Decision{Mode: mode, Sets: true} }
	keeps := func(mode uint16) Decision { return Decision{Mode: mode} }
	refused := func(r Refusal) Decision { return Decision{Refusal: r} }
	group := Closed(0).Enter(0o750)
	for _, c := range []struct {
		name   string
		write  Write
		before Before
		want   Decision
	}{
		// A new path takes the side of its source.
		{"pipe", Write{}, fresh, keeps(0)},
		{"new page", OfFile(0o664), fresh, keeps(0)},
		{"new script under the umask 002", OfFile(0o775), fresh, sets(0o755)},
		{"new private file", OfFile(0o640), fresh, sets(0o640)},
		{"private subdirectory, or a secret", Write{Closed: OwnerOnly}, fresh, sets(0o600)},
		{"script in a group's subdirectory", Write{Executable: true, Closed: group}, fresh, sets(0o750)},
		{"new key", Write{Key: true}, fresh, sets(0o600)},
		{"new key from a read-only file", Write{Key: true, Mode: 0o444}, fresh, sets(0o600)},
		{"new key in a script", Write{Key: true, Mode: 0o755}, fresh, sets(0o700)},
		{"new key for a group", Write{Key: true, Mode: 0o640}, fresh, sets(0o640)},
		{"key that was stored as public", Write{Key: true, Origin: Stored, Mode: 0o644}, fresh, sets(0o644)},
		{"key that was stored without a mode", Write{Key: true, Origin: Stored}, fresh, sets(0o600)},

		// A private path stays private, and nobody gains access.
		{"renewal", Write{}, stored(0o600), keeps(0o600)},
		{"renewal after a delete", Write{}, deleted(0o600), keeps(0o600)},
		{"checkout", OfFile(0o644), stored(0o700), keeps(0o700)},
		{"script under the umask 022", OfFile(0o755), stored(0o600), sets(0o700)},
		{"script under the umask 002", OfFile(0o775), stored(0o640), sets(0o750)},
		{"script under the umask 027", OfFile(0o750), stored(0o600), sets(0o700)},
		{"script for the same group", OfFile(0o750), stored(0o640), sets(0o750)},
		{"file for a group", OfFile(0o660), stored(0o600), keeps(0o600)},
		{"older export", Write{Origin: Stored, Mode: 0o644}, stored(0o600), keeps(0o600)},
		{"copy over a deleted secret", Write{Origin: Stored, Mode: 0o644}, deleted(0o640), keeps(0o640)},
		{"stricter file", OfFile(0o400), stored(0o640), sets(0o400)},
		{"file with nothing in common", OfFile(0o040), stored(0o600), keeps(0o600)},
		{"group's subdirectory", Write{Closed: group}, stored(0o600), keeps(0o600)},
		{"subdirectory leaves the group in", Write{Mode: 0o640, Closed: OwnerOnly}, stored(0o640), keeps(0o640)},

		// A public path stays public.
		{"chmod +x", OfFile(0o755), public, sets(0o755)},
		{"file without its x bit", OfFile(0o644), stored(0o755), keeps(0o755)},
		{"private file", OfFile(0o640), stored(0o755), refused(WouldClose)},
		{"private file after a delete", OfFile(0o600), deleted(0), refused(WouldClose)},
		{"private subdirectory", Write{Closed: OwnerOnly}, public, refused(WouldClose)},
		{"secret over a public mode", Write{Closed: OwnerOnly}, stored(0o644), refused(WouldClose)},
		{"private export", Write{Origin: Stored, Mode: 0o600}, public, refused(WouldClose)},
		{"key is added", Write{Key: true}, keyless, refused(GainsKey)},
		{"key is added by an export", Write{Key: true, Origin: Stored, Mode: 0o644}, keyless, refused(GainsKey)},
		{"public key is renewed", Write{Key: true}, public, keeps(0)},

		// Only a flag changes the side.
		{"named mode opens", Write{Origin: Named, Key: true}, stored(0o600), sets(0)},
		{"named mode closes", Write{Origin: Named, Mode: 0o600}, public, sets(0o600)},
		{"file may close", Write{Mode: 0o640, MakePrivate: true}, public, sets(0o640)},
		{"key may close", Write{Key: true, MakePrivate: true}, keyless, sets(0o600)},
		{"public file closes nothing", Write{MakePrivate: true}, public, keeps(0)},

		// The modes of the source mean nothing.
		{"keep, new path", Write{Origin: Unclear, Mode: 0o600, Closed: OwnerOnly}.Keep(fresh), fresh, keeps(0)},
		{"keep, new script", OfFile(0o700).Keep(fresh), fresh, sets(0o755)},
		{"keep, public path", OfFile(0o600).Keep(public), public, keeps(0)},
		{"keep, private path", OfFile(0o600).Keep(stored(0o640)), stored(0o640), keeps(0o640)},
		{"keep, new Secret", Write{Origin: Secret, Closed: OwnerOnly}.Keep(fresh), fresh, sets(0o600)},
		{"keep, Secret at a public path", Write{Origin: Secret, Closed: OwnerOnly}.Keep(public), public, keeps(0)},
		{"keep, new key", Write{Mode: 0o640, Key: true}.Keep(fresh), fresh, sets(0o600)},
		{"keep, key is added", Write{Mode: 0o600, Key: true}.Keep(keyless), keyless, refused(GainsKey)},

		// Only an accident may have made the source private.
		{"tracked file", Write{Origin: Unclear, Mode: 0o640}, fresh, refused(SideUnclear)},
		{"tracked file, public path", Write{Origin: Unclear, Mode: 0o640}, public, refused(WouldClose)},
		{"tracked file, private path", Write{Origin: Unclear, Mode: 0o640}, stored(0o600), keeps(0o600)},
		{"tracked file is meant so", Write{Origin: Unclear, Mode: 0o640, MakePrivate: true}, fresh, sets(0o640)},
		{"tracked key", Write{Origin: Unclear, Mode: 0o640, Key: true}, fresh, sets(0o640)},
		{"private top", Write{Origin: Unclear}, fresh, refused(SideUnclear)},
		{"private top is meant so", Write{Origin: Unclear, MakePrivate: true}, fresh, sets(0o600)},
		{"private top, key", Write{Origin: Unclear, Key: true}, fresh, sets(0o600)},
		{"private top, public path", Write{Origin: Unclear, MakePrivate: true}, public, keeps(0)},
		{"private top, deleted secret", Write{Origin: Unclear}, deleted(0o600), keeps(0o600)},

		// Git rules bits out.
		{"x bit is gone", Write{Drops: 0o133}, stored(0o750), sets(0o640)},
		{"write bits have drifted", Write{Drops: 0o022, Executable: true}, stored(0o666), sets(0o755)},
		{"no bit would be left", Write{Drops: 0o133}, stored(0o100), keeps(0o100)},

		// The side of the path is not known.
		{"hidden value", Write{}, unknown, refused(ModeUnknown)},
		{"private file over a hidden value", OfFile(0o600), unknown, refused(ModeUnknown)},
		{"export over a hidden value", Write{Origin: Stored, Mode: 0o644}, unknown, refused(ModeUnknown)},
		{"hidden value may close", Write{Mode: 0o600, MakePrivate: true}, unknown, sets(0o600)},
		{"hidden value may not open", Write{Mode: 0o755, MakePrivate: true}, unknown, refused(ModeUnknown)},
		{"new host", Write{}, unsynced, refused(ModeUnknown)},
		{"key on a new host", Write{Key: true}, unsynced, refused(ModeUnknown)},
		{"named mode on a new host", Write{Origin: Named}, unsynced, sets(0)},

		// A restore widens nothing.
		{"restore does not open", Write{Origin: Stored, Narrow: true, Mode: 0o755}, stored(0o600), keeps(0o600)},
		{"restore narrows", Write{Origin: Stored, Narrow: true, Mode: 0o600}, stored(0o640), sets(0o600)},
		{"restore does not close", Write{Origin: Stored, Narrow: true, Mode: 0o640}, public, refused(WouldClose)},
		{"narrow put closes", Write{Origin: Named, Narrow: true, Mode: 0o640}, public, sets(0o640)},
		{"narrow put over a hidden value", Write{Origin: Named, Narrow: true, Mode: 0o644}, unknown, refused(ModeUnknown)},
		{"private narrow put over a hidden value", Write{Origin: Named, Narrow: true, Mode: 0o600}, unknown, sets(0o600)},
	} {
		got := Decide(c.write, c.before)
		got.Recognised = false // see TestRecognised
		if got.Refusal != c.want.Refusal || (got.Refusal == Accepted && got != c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestNoModeChangesTheSideOfAPath(t *testing.T) {
	for file := range fs.ModePerm + 1 {
		for old := range uint16(fs.ModePerm + 1) {
			d := Decide(OfFile(file), Before{State: Present, Mode: old})
			gains := Private(old) && d.Mode&^old&0o066 != 0
			if d.Refusal == Accepted && (Private(d.Mode) != Private(old) || gains) {
				t.Fatalf("a file with %04o changes a path from %04o to %04o", file, old, d.Mode)
			}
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

		"-----BEGIN PGP PRIVATE KEY BLOCK-----\n\nlQdG":                  true,
		"-----BEGIN PGP PRIVATE KEY BLOCK-----\r\nVersion: 2":            true,
		"-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmQIN":                   false,
		filler + "AGE-SECRET-KEY-1" + strings.Repeat("Q", 58):            true,
		`{"age":"AGE-SECRET-KEY-PQ-1` + strings.Repeat("Q", 58):          true,
		"An identity looks like AGE-SECRET-KEY-1... and has 74 letters":  false,
		`{"private_key": "-----BEGIN PRIVATE KEY-----\nMIIE\n"}`:         true,
		`{"key":"-----BEGIN PGP PRIVATE KEY BLOCK-----\r\n\r\n\/QdG"}`:   true,
		`{"json":"{\"key\":\"-----BEGIN EC PRIVATE KEY-----\\nMHcC\"}"}`: true,
		`{"private_key": "-----BEGIN PRIVATE KEY-----\n...\n"}`:          false,
	} {
		read, err := ReadsKey(iotest.DataErrReader(strings.NewReader(text)))
		if HasKey([]byte(text)) != want || read != want || err != nil {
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

func TestRecognised(t *testing.T) {
	marked, named := Before{State: Present, Mode: 0o600, Recognised: true}, Before{State: Present, Mode: 0o600}
	for name, c := range map[string]struct {
		write  Write
		before Before
		want   bool
	}{
		"key from a pipe":              {Write{Key: true}, Before{}, true},
		"key in a script":              {Write{Key: true, Mode: 0o755}, Before{}, true},
		"key for a public path":        {Write{Key: true, MakePrivate: true}, Before{State: Present, Keyless: true}, true},
		"renewal":                      {Write{Key: true}, marked, true},
		"renewal from mktemp":          {Write{Key: true, Mode: 0o600}, marked, true},
		"copy":                         {Write{Origin: Stored, Mode: 0o600, Recognised: true}, Before{}, true},
		"restore":                      {Write{Origin: Named, Mode: 0o600, Narrow: true, Recognised: true}, marked, true},
		"private file":                 {Write{Key: true, Mode: 0o600}, Before{}, false},
		"private directory":            {Write{Key: true, Closed: OwnerOnly}, Before{}, false},
		"named mode":                   {Write{Origin: Named, Mode: 0o600, Key: true}, marked, false},
		"stricter file":                {Write{Key: true, Mode: 0o400}, marked, false},
		"renewal of a named mode":      {Write{Key: true}, named, false},
		"copy over a named mode":       {Write{Origin: Stored, Mode: 0o600, Recognised: true}, named, false},
		"restore over a named mode":    {Write{Origin: Named, Mode: 0o600, Narrow: true, Recognised: true}, named, false},
		"path whose mode is not known": {Write{Key: true, MakePrivate: true}, Before{State: Unknown}, false},
	} {
		if got := Decide(c.write, c.before); got.Recognised != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
