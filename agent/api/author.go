package api

import apiv1 "syncagent/agent/api/v1"

// AuthorOf returns the author's alias, or the end of the key.
func AuthorOf(e *apiv1.Entry) string {
	switch {
	case e.GetAlias() != "":
		return e.GetAlias()
	case len(e.GetAuthor()) > 8:
		return "…" + e.GetAuthor()[len(e.GetAuthor())-8:]
	}
	return "-"
}
