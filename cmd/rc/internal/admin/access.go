package admin

import (
	"strconv"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

// TokenListing is the table of rc token list.
var TokenListing = table.Listing[wire.Token]{
	Name: func(t wire.Token) string { return t.ID },
	Columns: []table.Column[wire.Token]{
		{Heading: "ID", In: table.AllTables, Cell: func(t wire.Token) string { return t.ID }},
		{Heading: "NAME", In: table.AllTables, Cell: func(t wire.Token) string { return human.Clean(t.Name) }},
		{Heading: "ROLE", In: table.AllTables, Cell: func(t wire.Token) string { return t.Role }},
		{Heading: "JOIN CODE", In: table.AllTables, Cell: func(t wire.Token) string {
			if t.Uses == 0 {
				return ""
			}
			return strconv.Itoa(t.Uses) + " left"
		}},
		{Heading: "EXPIRES", In: table.AllTables, Cell: func(t wire.Token) string {
			if t.ExpiresAt == nil {
				return "never"
			}
			return t.ExpiresAt.Local().Format(time.DateTime)
		}},
		{Heading: "CREATED", In: table.WideOnly, Cell: func(t wire.Token) string { return t.CreatedAt.Local().Format(time.DateTime) }},
		{Heading: "BY", In: table.WideOnly, Cell: func(t wire.Token) string { return human.Clean(t.CreatedBy) }},
		{Heading: "LAST USED", In: table.AllTables, Cell: func(t wire.Token) string { return t.LastUsed }},
		{Heading: "SIGN-IN", In: table.AllTables, Cell: func(t wire.Token) string {
			if t.BesideSignIn {
				return "bypassed"
			}
			return t.Issuer
		}},
	},
}
