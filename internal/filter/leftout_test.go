package filter

import "testing"

func TestLeftOut(t *testing.T) {
	t.Parallel()
	for rel, want := range map[string]string{
		"site/.git/config": "site/.git", ".git": ".git", "a/.hg/x/y": "a/.hg", ".svn/entries": ".svn",
		"conf/.site.conf.Ab3dE9": "conf/.site.conf.Ab3dE9", ".index.html.x7Kq2P": ".index.html.x7Kq2P", "sedAbC123": "sedAbC123",
		"x.filepart": "x.filepart", "x.part": "x.part", "x.tmp": "x.tmp", "x.dpkg-new": "x.dpkg-new", "x.dpkg-dist": "x.dpkg-dist",
		"x.ucf-old": "x.ucf-old", "x.rpmsave": "x.rpmsave", ".nfs000000000123456700000001": ".nfs000000000123456700000001",
		".goutputstream-4PX7Q1": ".goutputstream-4PX7Q1", ".~lock.x.ods#": ".~lock.x.ods#", ".x.kate-swp": ".x.kate-swp",
		".DS_Store": ".DS_Store", "._x": "._x", ".x.swp": ".x.swp", "x~": "x~", ".#x": ".#x", "#x#": "#x#",
	} {
		if got := LeftOut(rel); got != want {
			t.Errorf("%s: %q, want %q", rel, got, want)
		}
	}
	for _, rel := range []string{
		"", "x", "a/b.conf", ".env", ".env.docker", ".env.Docker", ".env.webApp", ".env.host01", ".env.PROD01", ".env.k8sdev", ".app.config",
		".gitignore", ".github/workflows/x.yml", "repo.git/HEAD", "sedatives", "sedation", "x.bak", "x.parts", "x.tmpl", "a.tmp.conf", ".nfsrc",
	} {
		if got := LeftOut(rel); got != "" {
			t.Errorf("%s: %q is left out", rel, got)
		}
	}
}
