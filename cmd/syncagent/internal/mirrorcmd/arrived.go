package mirrorcmd

import (
	"context"
	"slices"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/sync/template"
)

// A mirror or template that keeps running gets a value when it arrives. A command that ends does not, so it must not succeed without it.

// incompleteDirectory returns the result of a mirror below whose prefix values are missing. Their paths are not known yet, so patterns
// that select files may leave them out anyway.
func incompleteDirectory(env *cli.Env, missing error, selects bool) error {
	if selects {
		env.Warn("files may be missing or old: %v", missing)
		return nil
	}
	e := api.ErrorOf(missing)
	return api.Errorf(e.Code, "files are missing or old: %w", e).WithHint("%s", e.Hint)
}

// checkRendering returns an error if a template reads a path, or lists a prefix, whose newest version has not arrived.
func checkRendering(ctx context.Context, env *cli.Env, t *config.TemplateConfig, store mirrors.Source) error {
	if env.CheckArrived(ctx, t.Prefix) == nil {
		return nil
	}
	reads := &recordedReads{Store: store}
	_, _ = mirrors.TemplateSource(t, t.Destination, reads).Render(ctx) // the rendering that counts reports what is wrong
	for paths := range slices.Chunk(reads.paths, api.MaxListed) {
		if err := env.CheckArrived(ctx, "/", paths...); err != nil {
			return err
		}
	}
	slices.Sort(reads.prefixes)
	for _, prefix := range slices.Compact(reads.prefixes) {
		if err := env.CheckArrived(ctx, prefix); err != nil {
			return err
		}
	}
	return nil
}

// recordedReads is a store that notes what a template reads.
type recordedReads struct {
	template.Store
	paths, prefixes []string
}

func (s *recordedReads) View(ctx context.Context, fn func(template.Reader) error) (string, error) {
	return s.Store.View(ctx, func(r template.Reader) error { return fn(recordingReader{r, s}) })
}

type recordingReader struct {
	template.Reader
	reads *recordedReads
}

func (r recordingReader) Get(path string) (template.Value, bool, error) {
	r.reads.paths = append(r.reads.paths, path)
	return r.Reader.Get(path)
}

func (r recordingReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	r.reads.prefixes = append(r.reads.prefixes, prefix)
	return r.Reader.List(prefix, texts, fn)
}
