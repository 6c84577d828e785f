//go:build linux && !client

package datacmd

import (
	"io"
	"strings"

	"filippo.io/age"

	"syncagent/cmd/syncagent/internal/cli"
)

// maxRecipientsFile has room for hundreds of post-quantum recipients.
const maxRecipientsFile = 1 << 20

// parseRecipients reads the words of --recipient. No error quotes one, since it may be a secret key.
func parseRecipients(env *cli.Env, words []string) ([]age.Recipient, error) {
	var to []age.Recipient
	for _, word := range words {
		text, _, err := env.TextOf("recipients file", word, maxRecipientsFile)
		if err != nil {
			return nil, err
		}
		some, err := age.ParseRecipients(strings.NewReader(text)) //nolint:staticcheck // users have classic keys
		if err != nil {
			return nil, cli.Usagef("--recipient: want an age recipient, which begins with age1, or @FILE with one on each line").
				WithHint("`age-keygen -o key.txt` makes a secret key, and `age-keygen -y key.txt` prints its recipient")
		}
		to = append(to, some...)
	}
	if len(to) > 1 { // age refuses a mixture of classic and post-quantum recipients
		if _, err := age.Encrypt(io.Discard, to...); err != nil {
			return nil, cli.Usagef("--recipient: %v", err).WithHint("make one backup for each kind")
		}
	}
	return to, nil
}
