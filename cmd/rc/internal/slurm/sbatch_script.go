package slurm

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/textfile"
)

// maxScriptBytes limits what is read of a script. It is the default of Slurm; less fits into a job.
const maxScriptBytes = 4 << 20

// readScript returns the script in a file, or that on stdin if file is "". found is the path at which it has found the file.
func (c *Call) readScript(file string) (text []byte, found string, err error) {
	from, name := c.Stdin, "the script on stdin"
	if file != "" {
		f, err := c.openScript(file)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, "", fmt.Errorf("no such file: %s; specify a script, or submit a command with --wrap", file)
		} else if err != nil {
			return nil, "", fmt.Errorf("%w; specify a script that you can read", err)
		}
		defer func() { _ = f.Close() }()
		from, name, found = f, file, f.Name()
	}
	text, err = textfile.ReadAll(from, maxScriptBytes)
	if errors.As(err, new(textfile.SizeError)) {
		return nil, "", fmt.Errorf("%s is larger than 4 MiB; move its data into a file that it reads, or run a program with --wrap", name)
	} else if err != nil {
		return nil, "", fmt.Errorf("%w; specify a script that you can read", err)
	}
	if text, err = unixScript(text); err != nil {
		return nil, "", fmt.Errorf("%s: %w", name, err)
	}
	if problem := scriptProblem(text); problem != "" {
		return nil, "", fmt.Errorf("%s %s", name, problem)
	}
	return text, found, nil
}

// unixScript removes a script's byte order mark, converts UTF-16, and converts CRLF to LF if the first
// line ends in it. All other bytes stay, because a shell accepts any encoding, and the script may print them.
func unixScript(data []byte) ([]byte, error) {
	if textfile.IsUTF16(data) {
		text := textfile.UTF8(data)
		if err := textfile.Check(text, 1); err != nil {
			return nil, err
		}
		data = []byte(text)
	}
	if first, _, _ := bytes.Cut(data, []byte("\n")); bytes.HasSuffix(first, []byte("\r")) {
		data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	}
	return bytes.TrimPrefix(data, []byte("\uFEFF")), nil
}

// scriptPath returns the path of a script for scontrol. For one that --sync sends, it is relative to the sent directory.
func (r *submission) scriptPath() string {
	if r.file == "" {
		return ""
	}
	absolute := func(name string) string {
		if filepath.IsAbs(name) {
			return name
		}
		return filepath.Join(r.SubmitDir, name)
	}
	if below, inside := localpath.Below(absolute(r.sync), absolute(r.file)); r.sync != "" && inside {
		return below
	}
	return filepath.ToSlash(absolute(r.file))
}

// openScript opens a file. As Slurm does, it also looks for a bare name in PATH.
func (c *Call) openScript(file string) (*os.File, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) && filepath.Base(file) == file {
		for _, dir := range filepath.SplitList(c.getenv("PATH")) {
			if f, err := os.Open(filepath.Join(dir, file)); err == nil {
				return f, nil
			}
		}
	}
	return f, err
}

// scriptProblem returns why a host cannot run a script and what to do, to follow its name; or "".
func scriptProblem(text []byte) string {
	first, _, _ := bytes.Cut(text, []byte("\n"))
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return "is empty; add #!/bin/bash and your commands, or use --wrap"
	case bytes.IndexByte(text, 0) >= 0:
		return "contains a NUL byte; save it as UTF-8, or run a program with --wrap"
	case bytes.IndexByte(first, '\r') >= 0:
		return "has a carriage return (CR) in its first line; save it with Unix line ends (LF)"
	case bytes.HasPrefix(bytes.TrimLeftFunc(text, textfile.Blank), []byte("#!")) && text[0] != '#':
		return "has empty lines or spaces before its #! line; remove them"
	case !bytes.HasPrefix(text, []byte("#!")):
		return "does not begin with #! and an interpreter; add a first line such as #!/bin/bash"
	case len(bytes.TrimSpace(first[2:])) == 0:
		return "has no interpreter after #!; write a first line such as #!/bin/bash"
	}
	return ""
}

// readDirectives adds the options in the #SBATCH lines of a script.
func (s *sbatchSettings) readDirectives(script string) {
	number, commands := 0, false
	var late, foreign bool // each is named once
	known := s.subset.options()
	for line := range strings.Lines(script) {
		number++
		if len(s.problems) > maxProblems {
			return
		}
		where, trimmed := fmt.Sprintf("line %d", number), strings.TrimSpace(line)
		rest, directive := strings.CutPrefix(line, "#SBATCH")
		switch first, _, _ := strings.Cut(trimmed, " "); {
		case directive && !commands:
			s.readDirective(known, where, rest)
		case directive && !late:
			late = true
			s.ignore("#SBATCH after the first command (%s)", where)
		case commands:
		case !directive && strings.HasPrefix(strings.TrimLeftFunc(line, textfile.Blank), "#SBATCH"):
			if len(s.ignored) >= maxProblems {
				where = "more lines"
			}
			s.ignore("indented #SBATCH (%s)", where)
		case (first == "#PBS" || first == "#BSUB" || first == "#SLURM") && !foreign: // Slurm reads these too
			foreign = true
			s.ignore("%s lines (from %s)", first, where)
		case trimmed != "" && trimmed[0] != '#':
			commands = true
		}
	}
}

// readDirective adds the options in the text after #SBATCH.
func (s *sbatchSettings) readDirective(known []option, where, text string) {
	words, err := directiveWords(text)
	joined := strings.Join(words, " ")
	if damage, ok := errors.AsType[*textfile.Error](textfile.Check(joined, 0)); ok {
		err = errors.New(damage.What)
	} else if strings.Contains(joined, "\r") {
		err = errors.New("found a carriage return (CR); save the script with Unix line ends (LF)")
	}
	var options []given
	if err == nil {
		options, words, err = getopt(known, words, true)
	}
	s.add(fromScript, where, options)
	if i := strings.IndexFunc(text, misleading); i >= 0 && (err != nil || len(words) > 0) {
		err = fmt.Errorf("%+q only looks like a space, a hyphen or a quote; type the line again", []rune(text[i:])[0])
	}
	switch {
	case err != nil:
	case len(words) == 0:
		return
	case strings.EqualFold(words[0], "hetjob") || strings.EqualFold(words[0], "packjob"):
		err = errors.New("heterogeneous jobs are not supported; submit each part as a separate job")
	default:
		err = fmt.Errorf("%.40q is not an option; write --option=VALUE without spaces, put a value with spaces in quotes, and begin a comment with #", words[0])
	}
	s.problems = append(s.problems, fmt.Errorf("%s: %w", where, err))
}

// misleading reports whether a word processor or a web page puts a character in the place of one of ASCII.
func misleading(r rune) bool {
	return r > unicode.MaxASCII && (textfile.Blank(r) || unicode.In(r, unicode.Dash, unicode.Quotation_Mark))
}

// directiveWords splits a directive as Slurm does. Quotes and backslashes protect characters, a # elsewhere begins a
// comment, and nothing is expanded.
func directiveWords(text string) (words []string, err error) {
	var word []byte
	var quote byte
	inWord := false
	text = strings.TrimRight(text, "\n")
	for i := 0; i < len(text) && (quote != 0 || text[i] != '#'); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			word, inWord = append(word, text[i]), true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote, inWord = c, true
		case quote != 0 || (c != ' ' && c != '\t'):
			word, inWord = append(word, c), true
		case inWord:
			words, word, inWord = append(words, string(word)), nil, false
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("the quote %c is not closed; close it, or begin a comment with #", quote)
	}
	if inWord {
		words = append(words, string(word))
	}
	return words, nil
}
