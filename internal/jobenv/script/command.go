package script

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Stdin is the File of a shell that reads its script from stdin.
const Stdin = "-"

// Call is one start of a program or a script.
type Call struct {
	File    string // as in the command
	Args    []string
	ByShell bool   // a shell reads File, whatever its first line is
	Dir     string // to which earlier calls of cd have changed; "" without one
}

var (
	// shells run the script in their first argument that is not a flag.
	shells = []string{"sh", "bash", "dash", "zsh", "ksh", "csh", "tcsh", "source", "."}
	// prefixes start the command that follows their flags and numbers.
	prefixes = []string{"env", "exec", "time", "timeout", "nice", "nohup", "stdbuf", "srun", "if", "then", "else", "do"}
	// token matches a word of a shell with its quotes, or the end of a command.
	token = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:"[^"]*"|'[^']*'|[^\s;&|()"'])+|[;&|()\n]`) })
	// quoted matches a part of a word in quotes.
	quoted = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`"([^"]*)"|'([^']*)'`) })
)

// Calls returns what a command starts, in order. For sh -c, these are the commands of its line.
func Calls(command []string) []Call {
	command = withoutPrefixes(command)
	if len(command) == 0 || command[0] == "" {
		return nil
	}
	if !IsShell(command[0]) {
		return []Call{{File: command[0], Args: command[1:]}}
	}
	for i := 1; i < len(command); i++ {
		switch word := command[i]; {
		case !strings.HasPrefix(word, "-"):
			return []Call{{File: word, Args: command[i+1:], ByShell: true}}
		case strings.HasPrefix(word, "--"):
		case strings.Contains(word, "c") && i+1 < len(command):
			return callsOfLine(command[i+1])
		case strings.Contains(word, "s"): // the other words are arguments
			i = len(command)
		case strings.HasSuffix(word, "o"): // -euo pipefail
			i++
		}
	}
	return []Call{{File: Stdin, ByShell: true}}
}

// IsShell reports whether a program, given by its name or path, runs shell scripts.
func IsShell(program string) bool { return slices.Contains(shells, path.Base(program)) }

func withoutPrefixes(command []string) []string {
	for i, word := range command {
		isDuration := strings.Trim(strings.TrimRight(word, "smhd"), "0123456789.") == "" && strings.ContainsAny(word, "0123456789")
		isOption := i > 0 && (strings.HasPrefix(word, "-") || isDuration)
		if !isOption && !strings.Contains(word, "=") && !slices.Contains(prefixes, path.Base(word)) {
			return command[i:]
		}
	}
	return nil
}

func callsOfLine(line string) (calls []Call) {
	var words []string
	dir := ""
	for _, word := range token().FindAllString(line+"\n", -1) {
		if len(word) > 1 || !strings.Contains(";&|()\n", word) {
			words = append(words, quoted().ReplaceAllString(word, "$1$2"))
			continue
		}
		for _, call := range Calls(words) {
			call.Dir = Join(dir, call.Dir)
			calls = append(calls, call)
		}
		if len(words) == 2 && words[0] == "cd" {
			dir = Join(dir, words[1])
		}
		words = nil
	}
	return calls
}

// Join returns the path that name means in the directory dir.
func Join(dir, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(dir, name)
}
