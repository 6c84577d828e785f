// Package aclcmd has the command acl, which adds and removes hosts, and shows and changes the policy. Package policyedit makes the changes.
package aclcmd
