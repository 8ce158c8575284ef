package admin

import (
	"slices"
	"strconv"
	"time"

	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/model"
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
	},
}

// QuotaListing is the table of rc quota list.
func QuotaListing(list []wire.Quota) table.Listing[wire.Quota] {
	shared := "unlimited"
	if i := slices.IndexFunc(list, func(q wire.Quota) bool { return q.User == model.EveryUser }); i >= 0 && list[i].Devices != nil {
		shared = strconv.FormatInt(*list[i].Devices, 10) + " (*)"
	}
	return table.Listing[wire.Quota]{
		Name: func(q wire.Quota) string { return q.User },
		Columns: []table.Column[wire.Quota]{
			{Heading: "USER", In: table.AllTables, Cell: func(q wire.Quota) string { return q.User }},
			{Heading: "DEVICES", In: table.AllTables, Cell: func(q wire.Quota) string {
				if q.Devices == nil {
					return shared
				}
				return strconv.FormatInt(*q.Devices, 10)
			}},
			{Heading: "IN USE", In: table.AllTables, Cell: func(q wire.Quota) string {
				if q.User == model.EveryUser {
					return ""
				}
				return strconv.FormatInt(q.InUse, 10)
			}},
		},
	}
}
