package mounttable

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// escape writes the special bytes of a field in octal, as the kernel's seq_escape does.
func escape(field, special string) string {
	var text strings.Builder
	for _, c := range []byte(field) {
		if strings.IndexByte(special, c) >= 0 {
			fmt.Fprintf(&text, `\%03o`, c)
		} else {
			text.WriteByte(c)
		}
	}
	return text.String()
}

const (
	specialInPath   = " \t\n\\"
	specialInSource = specialInPath + "#"
)

// FuzzMountinfo checks that a mount is read back from the line that the kernel writes, whatever
// its names are and whatever precedes the line.
func FuzzMountinfo(f *testing.F) {
	f.Add("1 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n2 1 0:5 / /net rw - autofs x", "net/my data", "nas:/a - b", true)
	f.Add(" - \n1 2 3 4 5 6 - ", `a\040`+"\n", "", false)
	f.Add("", "-", "sshfs#nas:", false)
	f.Add("", "x", "ann\npassword", false)
	f.Fuzz(func(t *testing.T, before, name, source string, readOnly bool) {
		want := Mount{ID: "70", Parent: "1", Device: "0:9", Point: filepath.Clean("/" + name), Type: "fuse.sshfs", Share: source, Receives: true, Personal: true, ReadOnly: readOnly}
		line := func(source string) string {
			return fmt.Sprintf("70 1 0:9 %s %[1]s %s,nosuid master:3 - fuse.sshfs %s rw,user_id=1000\n",
				escape(want.Point, specialInPath), map[bool]string{true: "ro", false: "rw"}[readOnly], escape(source, specialInSource))
		}
		table := Parse(before + "\n" + line(source))
		if len(table) == 0 || len(table) > 2+strings.Count(before, "\n") {
			t.Fatalf("the table has %d mounts", len(table))
		}
		got := table[len(table)-1]
		if strings.Contains(source, "@") {
			want.Share = got.Share // the check of credentials follows
		}
		if got != want {
			t.Fatalf("%q: got %+v, want %+v", line(source), got, want)
		}
		if share := Parse(line("ftp://" + source + "@files/"))[0].Share; share != "ftp://files/" {
			t.Fatalf("the share %q contains credentials", share)
		}
		if m := table.Containing(filepath.Join(want.Point, "file")); !strings.HasPrefix(want.Point+"/file", m.Point) && want.Point != "/" {
			t.Fatalf("a file in %q is in the mount %+v", want.Point, m)
		}
		if want.Point != "/" && !slices.Contains(table.Below(filepath.Dir(want.Point)), got) {
			t.Fatalf("%q is not below its parent directory", want.Point)
		}
	})
}

// FuzzFstab checks that an entry is read back with its line number, and that the entries before it
// stay as they are.
func FuzzFstab(f *testing.F) {
	f.Add("# disks\nUUID=1 / ext4 defaults 0 1\n/swap none swap sw\r\nnas:/a /a/ nfs noauto,x-systemd.automount", "my data", true)
	f.Add("a /b c", "b", false)
	f.Add("", "共有\u3000データ", true)
	f.Fuzz(func(t *testing.T, before, name string, automatic bool) {
		point := filepath.Clean("/" + name)
		text := fmt.Sprintf("%s\n nas:/x\t%s  nfs %s 0 0\n", before, escape(point, specialInPath), map[bool]string{true: "rw", false: "rw,noauto"}[automatic])
		want := ParseFstab(before)
		want[point] = automatic
		if got := ParseFstab(text); !maps.Equal(got, want) {
			t.Fatalf("%q: got %v, want %v", text, got, want)
		}
		if got, want := FstabLine(text, point), 2+strings.Count(before, "\n"); got != want {
			t.Fatalf("%q lists %q in line %d, want %d", text, point, got, want)
		}
	})
}
