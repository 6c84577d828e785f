package signing

import "syncagent/cmd/syncagent/internal/cli"

// TwoKeysRisk says why a network should not have exactly two admin keys.
const TwoKeysRisk = "with exactly two admin keys, neither can remove the other when its owner leaves, or when it is lost or stolen"

// RefuseTwoKeys returns the error of a command that would leave exactly two admin keys. Where says how it takes a further key.
func RefuseTwoKeys(where string) error {
	return cli.Usagef("nothing changed: %s", TwoKeysRisk).
		WithHint("make a third key for the safe with `syncagent id new --out safe.key`, and %s; then any two keys can replace the third", where)
}
