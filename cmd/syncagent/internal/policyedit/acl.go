package policyedit

// DefaultGroup is the group that the first policy of a network has, and that admit uses unless told otherwise.
const DefaultGroup = "@hosts"
