package table

func IsJSON(output string) bool { return output == FormatJSON || output == FormatJSONL }

// The formats of -o.
const (
	FormatTable = "table"
	FormatText  = "text" // the name of table in the ancestor
	FormatWide  = "wide"
	FormatJSON  = "json"
	FormatJSONL = "jsonl"
	FormatYAML  = "yaml"
	FormatName  = "name"
)

// IsData reports whether a format is for programs.
func IsData(output string) bool {
	return output == FormatJSON || output == FormatJSONL || output == FormatYAML
}
