// Package editor lets the user change a text in an editor, for the commands that are called edit.
//
// A command calls Open, Draft.Edit and Draft.Save, in this order. The text lies in a private directory, which is removed unless it
// has work of the user that was not written. In that case a message names it.
package editor
