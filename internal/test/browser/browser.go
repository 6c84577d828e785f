//go:build browser

// Package browser drives a headless Chromium for the tests of the status page. The build tag spares `make test` compiling its driver.
package browser

import (
	"bytes"
	"cmp"
	"context"
	"image/png"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// PictureFolder returns $SCREENSHOTS, where the pictures stay, or else a temporary folder.
func PictureFolder(t *testing.T) string { return cmp.Or(os.Getenv("SCREENSHOTS"), t.TempDir()) }

// New starts a headless Chromium, or skips the test.
func New(t *testing.T) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed: the page was not looked at in a browser")
	}
	dir, err := os.MkdirTemp("", "browser")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // the last processes of Chromium may still write
		waitUntil(t, "the files of the browser are removed", func() bool { return os.RemoveAll(dir) == nil })
	})
	const patience = 5 * time.Minute // on a busy machine it takes long to start
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.UserDataDir(dir), chromedp.WSURLReadTimeout(patience))
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

// Await waits until an expression is true on the page.
func Await(tab context.Context, t *testing.T, expression string) {
	t.Helper()
	waitUntil(t, expression, func() bool {
		is, err := chromedp.Run(tab, chromedp.Evaluate[bool](expression))
		if err != nil {
			t.Fatal(err)
		}
		return is
	})
}

// Picture writes a picture of the whole page, and holds that it has the width and the theme.
func Picture(tab context.Context, t *testing.T, file string, width int, theme string) {
	t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}}
	err := chromedp.Do(tab, chromedp.EmulateViewport(int64(width), 900), chromedp.Func(func(ctx context.Context, page *chromedp.Target) error {
		_, err := cdp.Call(ctx, page, emulation.SetEmulatedMedia, media)
		return err
	}))
	if err != nil {
		t.Fatal(err)
	}
	data, err := chromedp.Run(tab, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(file, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	picture, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	r, _, _, _ := picture.At(2, 2).RGBA()
	if dark := r < 0x8000; dark != (theme == "dark") || picture.Bounds().Dx() != width {
		t.Errorf("%s: background %x, %v: something is wider than the page, or has another theme", file, r, picture.Bounds())
	}
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); {
		if time.Now().After(end) {
			t.Fatalf("waited in vain: %s", what)
		}
		time.Sleep(50 * time.Millisecond) // each question costs the browser some work
	}
}
