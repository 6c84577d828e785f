package policyedit

import (
	"github.com/spf13/cobra"

	"syncagent/agent/policy"
)

// lossOptions are the flags that accept what a new policy would take away.
type lossOptions struct{ keep, drop, yes bool }

// AddFlags adds the flags that the commands with these options share.
func (o *lossOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.keep, "keep", false, "keep the live values and the deletes that would be lost")
	cmd.Flags().BoolVar(&o.drop, "drop", false, "accept that values are lost or replaced, or that deleted values or retired keys return")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation if hosts would lose read access")
	cmd.MarkFlagsMutuallyExclusive("keep", "drop")
}

// Yes reports whether the user has confirmed all questions in advance.
func (o *lossOptions) Yes() bool { return o.yes }

// Drop reports whether --drop was given.
func (o *lossOptions) Drop() bool { return o.drop }

func (o *lossOptions) onLoss() policy.OnLoss {
	switch {
	case o.keep:
		return policy.Keep
	case o.drop:
		return policy.Drop
	}
	return policy.Refuse
}
