package admin

import (
	"encoding/csv"
	"strings"
	"testing"

	"rcd/wire"
)

func TestNamesInCSVAreNotFormulas(t *testing.T) {
	for name, want := range map[string]string{"=1+1": "'=1+1", "@x": "'@x", "ann@laptop": "ann@laptop", "a,\"b\n": "a,\"b "} {
		var out strings.Builder
		if err := UsageCSV(&out, "user", []wire.UsageRow{{Name: name}}); err != nil {
			t.Fatal(err)
		}
		rows, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
		if err != nil || len(rows) != 2 || rows[1][0] != want {
			t.Errorf("%q: %q, error %v; want %q", name, rows, err, want)
		}
	}
}
