package policyedit

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// A host accepts an order to erase only from a present admin. So after a handover, a new key signs the standing orders again, for the
// hosts that are off or join later.

// formerOrders is what only replaced keys have ordered.
type formerOrders struct {
	items     []erasure.Item // to sign again
	unfounded []erasure.Item // floors that may be invented, and are left out
	orders    []string       // a line for each order that has any of the items
	hlc       record.HLC     // to sign with
}

// askFormerOrders returns the orders that none of these admins has signed or implied.
func askFormerOrders(ctx context.Context, env *cli.Env, admins acl.Admins) (f formerOrders, err error) {
	type order struct {
		line  string
		items []erasure.Item
	}
	var former []order
	var present, founded, unfounded []erasure.Item
	err = cli.Receive(ctx, env, env.Agent().Erasures.Orders, &apiv1.OrdersRequest{}, func(r *apiv1.OrdersResponse) error {
		author, badAuthor := record.ParsePublicKey(r.GetAuthor())
		items, badItems := erasure.ParseItems(r.GetItems())
		doubtful, badDoubtful := erasure.ParseItems(r.GetUnfoundedItems())
		hlc, badHLC := record.ParseHLC(r.GetHlc())
		f.hlc = hlc
		if admins.Has(author) {
			present = append(present, items...)
		} else {
			items = slices.DeleteFunc(items, func(i erasure.Item) bool { return slices.Contains(doubtful, i) })
			founded, unfounded = append(founded, items...), append(unfounded, doubtful...)
			former = append(former, order{fmt.Sprintf("%s by %s, %s", cli.TimeOf(r.GetSignedHlc()), author, api.Counted(len(items), "item")), items})
		}
		return errors.Join(badAuthor, badItems, badDoubtful, badHLC)
	})
	signed := erasure.NewSet(present)
	f.items = slices.DeleteFunc(erasure.NewSet(founded).Items(), signed.Implies)
	f.unfounded = slices.DeleteFunc(erasure.NewSet(unfounded).Items(), signed.Implies)
	for _, o := range former {
		if slices.ContainsFunc(o.items, func(i erasure.Item) bool { return !signed.Implies(i) }) {
			f.orders = append(f.orders, o.line)
		}
	}
	return f, err
}

// carryOrders signs the orders of the replaced keys with the new one. After a theft it only lists them: no date tells the thief's orders
// from the others.
func carryOrders(ctx context.Context, env *cli.Env, admin *signing.Admin, args []string, stolen bool) error {
	f, err := askFormerOrders(ctx, env, admin.Admins)
	if err != nil {
		return errOrdersNotSigned(err, args)
	}
	f.warnOfUnfounded(env)
	switch {
	case len(f.items) == 0:
		return nil
	case stolen:
		f.list(env)
		env.Hint("if no thief has signed any of them: %s", repeatHandover(args))
		return nil
	}
	return f.sign(ctx, env, admin, args)
}

// offerToSignOrders is carryOrders for a repeated handover. It does not know whether a key was stolen, so it asks. Without a key or a
// way to ask, it only warns.
func offerToSignOrders(ctx context.Context, env *cli.Env, network *signing.Network, args []string, given []ed25519.PrivateKey, o HandoverOptions) error {
	f, err := askFormerOrders(ctx, env, network.Admins)
	if err != nil || len(f.items) == 0 {
		return err
	}
	f.warnOfUnfounded(env)
	f.list(env)
	key := presentKey(network, given, o.AdminKeys)
	mayAsk := o.Loss.yes || env.Stdin.IsTerminal()
	if key == nil || !mayAsk || o.From != "" {
		env.Hint("to sign them: %s", repeatHandover(args))
		return nil
	}
	if err := env.Confirm(o.Loss.yes, "sign these orders with the present key"); err != nil {
		return err
	}
	return f.sign(ctx, env, &signing.Admin{Network: network, Key: key}, args)
}

// presentKey returns the key of a present admin among the given ones, those in the files, and the one beside the configuration, or nil.
func presentKey(network *signing.Network, given []ed25519.PrivateKey, files []string) ed25519.PrivateKey {
	beside, _ := network.KeyFile("") // without a configuration there is none
	for _, file := range append(slices.Clone(files), beside) {
		more, _ := keys.LoadAll(file) // a repeat has never needed these files
		given = append(given, more...)
	}
	i := slices.IndexFunc(given, func(key ed25519.PrivateKey) bool { return network.Admins.Has(record.KeyOf(key)) })
	if i < 0 {
		return nil
	}
	return given[i]
}

func (f formerOrders) list(env *cli.Env) {
	env.Warn("only replaced keys have signed these orders to erase, so hosts that are off or join later ignore them:\n  %s", strings.Join(f.orders, "\n  "))
}

func (f formerOrders) warnOfUnfounded(env *cli.Env) {
	var versions []string
	for _, i := range f.unfounded {
		versions = append(versions, cli.ShortVersion(i.Version.String()))
	}
	if len(versions) > 0 {
		env.Warn("orders to erase below these versions are not signed again, because this host does not know the versions: %s", cli.Some(versions))
	}
}

func (f formerOrders) sign(ctx context.Context, env *cli.Env, admin *signing.Admin, args []string) error {
	if _, err := admin.PublishOrders(ctx, env, f.hlc, f.items); err != nil {
		return errOrdersNotSigned(err, args)
	}
	env.Note("signed %s to erase again, for hosts that are off or join later", api.Counted(len(f.orders), "order"))
	return nil
}

func errOrdersNotSigned(cause error, args []string) error {
	e := api.ErrorOf(cause)
	return api.Errorf(e.Code, "the handover is in force, but the orders to erase are not signed again: %s", e.Message).
		WithHint("repeat that step: %s", repeatHandover(args))
}

// repeatHandover returns the command that signs the orders after a handover.
func repeatHandover(args []string) string {
	words := []string{"syncagent acl handover"}
	for _, word := range args {
		words = append(words, shell.Quote(word))
	}
	return strings.Join(words, " ") + " -y, with a present key as --admin-key"
}
