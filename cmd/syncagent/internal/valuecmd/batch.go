package valuecmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

const (
	maxBatchLine  = 2 << 20  // bytes; the largest value with every byte escaped
	maxBatchTotal = 16 << 20 // bytes of paths and values
)

// Batch returns the command `syncagent batch`.
func Batch(env *cli.Env) *cobra.Command {
	var o writer.Options
	cmd := &cobra.Command{
		Use:        "batch [FILE|-]",
		SuggestFor: []string{"txn", "transaction"},
		Short:      "Write many changes atomically",
		Long: `Write many changes atomically: every host sees all of them or none. Each line of FILE (default:
standard input) is one JSON object:

  {"op":"put","path":"/a","value":"text"}
  {"op":"put","path":"/b","value_base64":"AAEC","mode":"0600","ttl":"12h"}
  {"op":"delete","path":"/c"}`,
		Example: `  syncagent batch changes.jsonl --wait all`,
		RunE:    cli.RunWith(env, runBatch, &o),
	}
	o.AddKeyFlag(cmd)
	o.AddWaitFlags(env, cmd)
	return cmd
}

func runBatch(ctx context.Context, env *cli.Env, args []string, o writer.Options) error {
	w, err := writer.New(ctx, env, o)
	if err != nil {
		return err
	}
	in, err := env.Open("batch file", cmp.Or(strings.Join(args, ""), "-"))
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // read only
	ops, err := parseBatch(in)
	if err != nil {
		return err
	}
	for _, op := range ops { // conditions may be short versions
		if p := op.GetPut(); p != nil {
			p.IfVersion, err = condition(ctx, env, p.GetPath(), p.GetIfVersion())
		} else if d := op.GetDelete(); d != nil {
			d.IfVersion, err = condition(ctx, env, d.GetPath(), d.GetIfVersion())
		}
		if err != nil {
			return err
		}
	}
	r, err := w.Batch(ctx, ops)
	if err != nil {
		return err
	}
	env.Show(writeJSON{r.GetVersion(), r.GetHlc(), r.GetPaths()}, func() { fmt.Fprintf(env.Stdout, "%s %d paths\n", r.GetVersion(), r.GetPaths()) })
	return w.Await(ctx)
}

// parseBatch reads all lines before anything is sent. Errors name the line.
func parseBatch(r io.Reader) ([]*apiv1.Op, error) {
	lines := bufio.NewScanner(usertext.NewReader(r))
	lines.Buffer(nil, maxBatchLine)
	lines.Split(convert.ScanLines)
	var ops []*apiv1.Op
	first := map[string]int{} // path -> line
	total := 0
	for n := 1; lines.Scan(); n++ {
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) == 0 {
			continue
		}
		if line[0] == '[' {
			return nil, cli.Usagef("line %d: an array; want one JSON object per line", n).WithHint("jq -c '.[]' FILE | syncagent batch")
		}
		op, path, size, err := parseBatchLine(line)
		switch at, twice := first[path]; {
		case err != nil:
			f := cli.Classify(context.Background(), err)
			f.Message = fmt.Sprintf("line %d: %s", n, f.Message)
			return nil, f
		case twice:
			return nil, cli.Usagef("line %d: path %s is on line %d already", n, path, at)
		case len(ops) == record.MaxSlots:
			return nil, api.Errorf(api.CodeTooLarge, "line %d: more than %d changes", n, record.MaxSlots)
		}
		total += size
		if total > maxBatchTotal {
			return nil, api.Errorf(api.CodeTooLarge, "line %d: more than %d bytes in all", n, maxBatchTotal)
		}
		first[path] = n
		ops = append(ops, op)
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return nil, api.Errorf(api.CodeTooLarge, "a line of more than %d bytes", maxBatchLine)
	case err != nil:
		return nil, fmt.Errorf("read batch: %w", err)
	case len(ops) == 0:
		return nil, cli.Usagef("the input is an empty batch").WithHint("write one JSON object per line, see `syncagent batch --help`")
	}
	return ops, nil
}

func parseBatchLine(line []byte) (op *apiv1.Op, path string, size int, err error) {
	l, err := convert.ParseChange(line)
	if err != nil {
		return nil, "", 0, cli.Usagef("%w", err).WithHint("%s", api.ErrorOf(err).Hint)
	}
	if err := record.CheckPath(l.Path); err != nil {
		return nil, "", 0, err
	}
	for name, text := range map[string]*string{"ttl": l.TTL, "if_version": l.IfVersion} {
		if text != nil && *text == "" { // it would count as none, and overwrite what the condition protects
			return nil, "", 0, cli.Usagef("%q is empty; leave it out for none", name)
		}
	}
	switch l.Op {
	case "put":
		if err := checkNewPath(l.Path); err != nil {
			return nil, "", 0, err
		}
		r, err := putOf(&l)
		return &apiv1.Op{Op: &apiv1.Op_Put{Put: r}}, l.Path, len(l.Path) + len(r.GetValue()), err
	case "delete":
		if l.Value != nil || l.ValueBase64 != nil || (l.Mode != nil && *l.Mode != "") || l.TTL != nil || l.Expires != nil || l.IfAbsent {
			return nil, "", 0, cli.Usagef("a delete has no value, mode, ttl, expires or if_absent")
		}
		op := batch.DeleteOp(l.Path)
		op.GetDelete().IfVersion = orEmpty(l.IfVersion)
		return op, l.Path, len(l.Path), nil
	}
	return nil, "", 0, cli.Usagef(`"op": want put or delete, not %q`, l.Op)
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// putOf returns the request of a line.
func putOf(l *convert.Change) (*apiv1.PutRequest, error) {
	r := &apiv1.PutRequest{Path: l.Path, IfVersion: orEmpty(l.IfVersion), IfAbsent: l.IfAbsent}
	switch {
	case l.IfVersion != nil && l.IfAbsent:
		return nil, cli.Usagef("if_version and if_absent exclude each other")
	case l.TTL != nil && l.Expires != nil:
		return nil, cli.Usagef("ttl and expires exclude each other")
	case l.Value != nil && l.ValueBase64 != nil:
		return nil, cli.Usagef("value and value_base64 exclude each other")
	case l.Value != nil:
		r.Value = []byte(*l.Value)
	case l.ValueBase64 != nil:
		r.Value = l.ValueBase64
	default:
		return nil, cli.Usagef("a put needs value or value_base64")
	}
	if len(r.Value) > record.MaxInlineValue {
		return nil, cli.TooLarge("value", record.MaxInlineValue).WithHint("use `syncagent put` for larger values")
	}
	if err := setMode(r, *cmp.Or(l.Mode, new(""))); err != nil {
		return nil, err
	}
	if l.Expires == nil {
		return r, setTTL(r, orEmpty(l.TTL))
	}
	expires, err := convert.ParseExpiry(*l.Expires)
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	r.Expiry = &apiv1.PutRequest_Expires{Expires: timestamppb.New(expires)}
	return r, nil
}
