//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/edition"
	"syncagent/internal/sys/atomicfile"
)

// The names that save gives to the parts of a new repository.
const (
	firstPolicyName   = "policy.txt"
	firstServicesName = "services.yaml"
)

// partDeploy is the deploy file itself, in the output of save.
const partDeploy = "deploy"

type saveOptions struct{ overwrite bool }

// Save returns the command `syncagent save`.
func Save(env *cli.Env) *cobra.Command {
	var o saveOptions
	cmd := &cobra.Command{
		Use:        "save FILE",
		SuggestFor: []string{"pull"},
		Short:      "Save the fleet's policy and services into a repository",
		Long: `Write the policy and the services in force to the files that the deploy file FILE names. If FILE does
not exist or names neither, create policy.txt and services.yaml beside it, and name them and the
network in FILE. Write nothing if a file has changes that were never applied.`,
		Example:     `  syncagent save deploy.yaml`,
		Annotations: cli.Manual("git.md#set-up-the-repository"),
		RunE:        cli.RunWith(env, runSave, &o),
	}
	cmd.Flags().BoolVar(&o.overwrite, "overwrite", false, "also replace files with changes that were never applied")
	return cmd
}

// savedFile is a file of the repository, and what save has for it.
type savedFile struct {
	Part    string `json:"part"`
	Name    string `json:"name"`
	Written bool   `json:"written"`

	text     []byte
	exists   bool
	standing edition.Standing
}

func runSave(ctx context.Context, env *cli.Env, args []string, o saveOptions) error {
	files, err := findSaved(ctx, env, args[0], o)
	if err != nil {
		return err
	}
	var edited []string
	for _, f := range files {
		if f.exists && f.standing == edition.Edited {
			edited = append(edited, f.Name)
		}
	}
	if len(edited) > 0 && !o.overwrite {
		return api.Errorf(api.CodePrecondition, "%s", cli.Listed("nothing was saved, because these files have changes that the fleet does not have", edited)).
			WithHint("if this checkout is behind, pull first\notherwise commit the changes, save with --overwrite, and take them back from `git diff`")
	}
	for _, f := range files {
		f.Written = !f.exists || f.standing != edition.Current
		if !f.Written {
			continue
		}
		if err := replaceFile(f.Name, f.text); err != nil {
			return cli.CreateFailure("file", f.Name, err)
		}
	}
	cli.ShowTable(env, files, func(f *savedFile) any { return f }, []string{"PART", "NAME", "STATE"}, func(f *savedFile) []string {
		if f.Written {
			return []string{f.Part, f.Name, "saved"}
		}
		return []string{f.Part, f.Name, "unchanged"}
	})
	return nil
}

// findSaved returns the files to save. The deploy file comes last, so that it never names a file that is missing.
func findSaved(ctx context.Context, env *cli.Env, name string, o saveOptions) (files []*savedFile, err error) {
	f := &file{name: name}
	if exists(name) {
		f, err = readFile(env, name)
	}
	if err != nil {
		return nil, err
	}
	starts := f.Policy == "" && f.Services == ""
	if starts {
		f.Policy, f.Services = f.beside(firstPolicyName), f.beside(firstServicesName)
	}
	settings := "policy: " + firstPolicyName + "\n"
	if f.Policy != "" {
		policy, err := savedPolicy(ctx, env, f.Policy, o)
		if err != nil {
			return nil, err
		}
		files = append(files, policy)
	}
	if f.Services != "" {
		services, err := savedServices(ctx, env, f.Services, o)
		switch {
		case err != nil:
			return nil, err
		case services.text != nil:
			files = append(files, services)
			settings += "services: " + firstServicesName + "\n"
		case !starts:
			env.Note("the fleet has no services file, so %s is not saved", f.Services)
		}
	}
	if !starts {
		return files, nil
	}
	if f.Network == "" {
		network, err := env.AgentNetwork(ctx)
		if err != nil {
			return nil, err
		}
		settings = "network: " + network + "\n" + settings
	}
	text, err := withSettings(name, settings)
	return append(files, &savedFile{Part: partDeploy, Name: name, text: text}), err
}

func savedPolicy(ctx context.Context, env *cli.Env, name string, o saveOptions) (f *savedFile, err error) {
	f = &savedFile{Part: partPolicy, Name: name, exists: exists(name)}
	var present []byte
	if f.exists {
		present, err = signing.ReadPolicy(env, name)
	}
	if err != nil && !o.overwrite {
		return nil, err
	}
	f.text, f.standing, err = policyedit.Saved(ctx, env, present)
	return f, err
}

func savedServices(ctx context.Context, env *cli.Env, name string, o saveOptions) (f *savedFile, err error) {
	f = &savedFile{Part: partServices, Name: name, exists: exists(name)}
	var present []byte
	if f.exists {
		present, err = servicesedit.ReadFile(env, name)
	}
	if err != nil && !o.overwrite {
		return nil, err
	}
	f.text, f.standing, err = servicesedit.Saved(ctx, env, present)
	return f, needsRead(err, api.ServicesPrefix)
}

// withSettings returns the text of a deploy file, which need not exist, with some settings at its top.
func withSettings(name, settings string) ([]byte, error) {
	if !exists(name) {
		return []byte(settings), nil
	}
	text, err := cli.ReadFile("deploy file", name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	text = append([]byte(settings), text...)
	if (&file{}).decode(text) != nil { // as for a file in braces
		return nil, api.Errorf(api.CodeBadConfig, "%s names no policy and no services file", name).
			WithHint("add these settings to it, and run this command again: %s", strings.ReplaceAll(strings.TrimSpace(settings), "\n", ", "))
	}
	return text, nil
}

// exists is true for a file that cannot be looked at, too, so that reading it says why.
func exists(name string) bool {
	_, err := os.Lstat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// replaceFile writes a file as a whole. It keeps the mode of an existing one, and a link to it.
func replaceFile(name string, text []byte) error {
	target, _ := filepath.EvalSymlinks(name) // it fails for a new file
	name = cmp.Or(target, name)
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(name); err == nil {
		mode = info.Mode().Perm()
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(name, text, mode)
}
