package admin

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/typed"
	"rcd/model"
)

// Setting is one row, and one line of -o jsonl. JSON and YAML contain the response
// of the API.
type Setting struct {
	Name    string `json:"name"`
	Value   int64  `json:"value"`
	Default int64  `json:"default"`
}

// SettingListing is the table of rc settings.
var SettingListing = table.Listing[Setting]{
	Name: func(s Setting) string { return s.Name },
	Columns: []table.Column[Setting]{
		{Heading: "SETTING", In: table.AllTables, Cell: func(s Setting) string { return s.Name }},
		{Heading: "VALUE", In: table.AllTables, Cell: func(s Setting) string { return settingText(s.Name, s.Value) }},
		{Heading: "DEFAULT", In: table.AllTables, Cell: func(s Setting) string { return settingText(s.Name, s.Default) }},
		{Heading: "CHANGED", In: table.WideOnly, Cell: func(s Setting) string { return human.YesNo(s.Value != s.Default) }},
	},
}

const milliseconds = "_ms" // suffix of the names of durations

// ParseSetting parses a number, a duration, a size or a boolean.
func ParseSetting(name, text string) (any, error) {
	if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil {
		return n, nil
	}
	switch {
	case strings.HasSuffix(name, milliseconds):
		d, err := typed.Duration(text)
		if errors.Is(err, typed.ErrAmbiguous) {
			return nil, fmt.Errorf("invalid value for %s: %w", name, err)
		}
		if err != nil || d%time.Millisecond != 0 {
			return nil, fmt.Errorf("invalid value %q for %s; use a duration such as 10m or 90d, or milliseconds", text, name)
		}
		return d.Milliseconds(), nil
	case strings.HasSuffix(name, "_bytes"):
		n, err := typed.Size(text)
		if err != nil {
			return nil, fmt.Errorf("invalid value for %s: %w", name, err)
		}
		return n, nil
	}
	on, err := typed.Bool(text) // the controllers check which settings are booleans
	if err != nil {
		return nil, fmt.Errorf("invalid value %q for %s; use a whole number, true or false", text, name)
	}
	return on, nil
}

func settingText(name string, value int64) string {
	if strings.HasSuffix(name, milliseconds) {
		return model.FormatDuration(time.Duration(value) * time.Millisecond)
	}
	return strconv.FormatInt(value, 10)
}

// deletedBy names what is deleted at once when a setting falls.
var deletedBy = map[string]string{
	"finished_age_ms":    "older finished jobs and their logs",
	"keep_results_ms":    "older stored results, even the only copy,",
	"max_finished":       "the oldest finished jobs over the limit and their logs",
	"max_finished_bytes": "the oldest finished jobs over the limit and their logs",
}

// CanDelete reports whether a lower value of a setting deletes something at once.
func CanDelete(name string) bool { return deletedBy[name] != "" }

// Falls reports whether a change lowers a setting for which CanDelete is true.
func Falls(name string, before, after int64) bool {
	if name == "keep_results_ms" { // 0 means no limit
		return after != 0 && (before == 0 || after < before)
	}
	return after < before
}

// DeletionWarning describes the fall of a setting for which CanDelete is true. text is the new value as typed.
func DeletionWarning(name, text string, before, after int64) string {
	from := settingText(name, before)
	if before == 0 {
		from = "no limit"
	}
	warning := fmt.Sprintf("%s decreases from %s to %s. This deletes %s immediately", name, from, settingText(name, after), deletedBy[name])
	if strings.HasSuffix(name, milliseconds) && strings.HasSuffix(text, "m") {
		warning += `. "m" means minutes; for months, use days, such as 180d`
	}
	return warning
}
