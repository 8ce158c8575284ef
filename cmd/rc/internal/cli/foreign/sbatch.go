package foreign

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"rcd/internal/jobenv/script"
)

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
	for _, call := range script.Calls(command) {
		name := call.File
		if name == script.Stdin {
			name = "stdin"
		}
		if text := warning(name, call.Head(dir, stdin)); text != "" {
			return text
		}
	}
	return ""
}

// BatchScript returns the name of a script with #SBATCH lines that a command line of a shell runs, or
// "the command" if it has such lines itself, else "". It does not follow variables.
func BatchScript(line, dir string) string {
	if warning("", line) != "" {
		return "the command"
	}
	for _, call := range script.Calls([]string{"sh", "-c", line}) {
		if warning("", call.Head(dir, nil)) != "" {
			return call.File
		}
	}
	return ""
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
	use := "rc run flags"
	if flags != nil {
		use = strings.Join(flags, ", ")
	}
	return fmt.Sprintf("the #SBATCH lines of %s are ignored; use %s instead, or submit it with rc sbatch; see docs/coming-from-slurm.md", name, use)
}
