package foreign

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// maxHead is how much of a script is read, in bytes. The directives of Slurm are at its top.
const maxHead = 64 << 10

// shells run the script in their first argument that is not a flag.
var shells = []string{"sh", "bash", "dash", "zsh", "ksh", "csh", "tcsh"}

// directives are the flags of rc run, with the options of sbatch that they replace.
var directives = [][2]string{
	{"--gpus", "--gres --gpus -G --gpus-per-node --gpus-per-task"},
	{"--max-runtime", "--time -t"},
	{"--mem", "--mem --mem-per-cpu --mem-per-gpu"},
	{"--cpus", "--cpus-per-task -c --cpus-per-gpu --mincpus"},
	{"--hosts", "--nodes -N"},
	{"--select", "--constraint -C --partition -p --nodelist -w --exclude -x"},
	{"--each", "--array -a"},
	{"--grace-signal", "--signal"},
	{"--cwd", "--chdir -D"},
	{"--env", "--export"},
	{"--priority", "--nice --priority --qos -q"},
	{"--retries", "--requeue"},
	{"--after", "--dependency -d"},
	{"--notify", "--mail-user --mail-type"},
	{"--name", "--job-name -J"},
	{"--image", "--container --container-image"},
}

// BatchWarning returns a warning if a command runs a script with #SBATCH lines, else "", also if this machine
// does not have the script. A relative path starts at dir. A shell without a script reads stdin, which may
// be nil; its offset does not change.
func BatchWarning(command []string, dir string, stdin *os.File) string {
	name := scriptOf(command)
	switch name {
	case "":
		return ""
	case "-":
		return warning("stdin", head(stdin))
	}
	file := name
	if !filepath.IsAbs(file) {
		file = filepath.Join(dir, file)
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // opening a FIFO would block
		return ""
	}
	f, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	return warning(name, head(f))
}

// BatchScript returns the name of a script with #SBATCH lines that a command line of a shell runs, or
// "the command" if it has such lines itself, else "". It does not follow cd, variables or spaces in quotes.
func BatchScript(line, dir string) string {
	if warning("", line) != "" {
		return "the command"
	}
	for _, command := range strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(";&|()\n", r) }) {
		words := strings.Fields(strings.NewReplacer(`"`, "", "'", "").Replace(command))
		if BatchWarning(words, dir, nil) != "" {
			return scriptOf(words)
		}
	}
	return ""
}

// scriptOf returns the file that a command runs, "-" for the stdin of a shell, or "".
func scriptOf(command []string) string {
	// These start the command that follows them.
	for len(command) > 0 && (path.Base(command[0]) == "env" || command[0] == "exec" || strings.Contains(command[0], "=")) {
		command = command[1:]
	}
	if len(command) == 0 {
		return ""
	}
	if !slices.Contains(shells, path.Base(command[0])) {
		return command[0]
	}
	for i := 1; i < len(command); i++ {
		switch word := command[i]; {
		case !strings.HasPrefix(word, "-"):
			return word
		case strings.HasPrefix(word, "--"):
		case strings.Contains(word, "c") && i+1 < len(command):
			return scriptOf(strings.Fields(command[i+1]))
		case strings.HasSuffix(word, "o"): // -euo pipefail
			i++
		}
	}
	return "-"
}

// head returns the beginning of a regular file, else "".
func head(f *os.File) string {
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxHead)) // a part is enough for a warning
	return string(text)
}

// warning returns the warning about a script, or "".
func warning(name, script string) string {
	if strings.Contains(script, "\x00") {
		return "" // a program
	}
	found := false
	var flags []string
	for line := range strings.Lines(strings.TrimPrefix(script, "\ufeff")) {
		if !strings.HasPrefix(line, "#") && strings.Contains(line, "<<") {
			break // a here-document may contain another script
		}
		words := strings.Fields(line)
		if len(words) == 0 || words[0] != "#SBATCH" {
			continue
		}
		found = true
		for _, word := range words[1:] {
			for _, d := range directives {
				if slices.Contains(strings.Fields(d[1]), FlagName(word)) && !slices.Contains(flags, d[0]) {
					flags = append(flags, d[0])
				}
			}
		}
	}
	if !found {
		return ""
	}
	use := "flags of rc run"
	if flags != nil {
		use = strings.Join(flags, ", ")
	}
	return fmt.Sprintf("the #SBATCH lines of %s are ignored; use %s instead, or submit it with rc sbatch; see docs/coming-from-slurm.md", name, use)
}
