package job

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/envfile"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// The cluster stores an upload long after its job's secrets are deleted, so no uploaded file should
// contain one.

// These limits keep the search of a large project below about 100 ms.
const (
	maxSearchedFile  = 1 << 20 // bytes; enough for most notebooks
	maxSearchedBytes = 64 << 20
	maxSearchedFiles = 5000
)

// sentSecret is a file of the upload that contains the value of a secret.
type sentSecret struct {
	path, name string
	isToken    bool
}

// checkSentSecrets refuses an upload with a secret that looks like a token. It only warns of other
// values, which may be there by chance, and of files that a job has written, because each job of a
// series would write them again.
func (r *Tracker) checkSentSecrets(tree *worktree.Tree, o client.SubmitOptions) error {
	names, env := o.Secrets, o.Env
	if r.again != nil {
		names, env = r.again.secrets, r.again.Changes.Env
	}
	secrets := maps.Clone(env)
	maps.DeleteFunc(secrets, func(name, _ string) bool { return !slices.Contains(names, name) })
	found := findSentSecrets(tree, secrets)
	if found == nil {
		return nil
	}
	generated := r.generatedIn(tree)
	var refused, tolerated []sentSecret
	for _, s := range found {
		if isResult := generated[s.path].By.ID != ""; s.isToken && !isResult {
			refused = append(refused, s)
		} else {
			tolerated = append(tolerated, s)
		}
	}
	if refused != nil {
		return failure.Misuse(r.explainSentSecrets(tree.Dir, refused, secrets, isBatchCommand(o.Command)))
	}
	r.emit(Warning(r.explainSentSecrets(tree.Dir, tolerated, secrets, isBatchCommand(o.Command))))
	return nil
}

func (r *Tracker) generatedIn(tree *worktree.Tree) (generated map[string]mirror.Generated) {
	if !r.Mirror {
		return ledger.FetchedFiles(tree)
	}
	_ = mirror.View(r.Files, func(record *mirror.Record) error { // without the record, all files are the user's
		generated = record.GeneratedIn(tree)
		return nil
	})
	return generated
}

// findSentSecrets searches the files with a name such as .env or secrets.yaml for all secrets, and
// then the others for tokens, beginning at the top of the project.
func findSentSecrets(tree *worktree.Tree, secrets map[string]string) (found []sentSecret) {
	if len(secrets) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(secrets))
	tokens := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !envfile.LooksLikeToken(secrets[name]) })
	type candidate struct {
		*worktree.Entry
		rank  int
		names []string
	}
	var candidates []candidate
	for i := range tree.Entries {
		e := &tree.Entries[i]
		base := strings.ToLower(path.Base(e.Path))
		switch {
		case !e.Mode.IsRegular(), e.Size > maxSearchedFile:
		case e.Mirrored && strings.HasPrefix(e.Path, ".git/"): // rc sends other contents
		case strings.Contains(base, "env"), strings.Contains(base, "secret"):
			candidates = append(candidates, candidate{e, -1, names})
		case len(tokens) > 0:
			candidates = append(candidates, candidate{e, strings.Count(e.Path, "/"), tokens})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.Size, b.Size)) })
	var searched int64
	for i, c := range candidates {
		if searched += c.Size; i == maxSearchedFiles || searched > maxSearchedBytes {
			break
		}
		data, _ := os.ReadFile(filepath.Join(tree.Dir, c.Path)) // the upload reports an error
		for _, name := range c.names {
			if bytes.Contains(data, []byte(strings.TrimSpace(secrets[name]))) {
				found = append(found, sentSecret{c.Path, name, slices.Contains(tokens, name)})
			}
		}
	}
	return found
}

// explainSentSecrets says how to keep the secrets out of the upload of dir, without taking any other
// value from the job.
func (r *Tracker) explainSentSecrets(dir string, found []sentSecret, secrets map[string]string, isBatch bool) suggest.Message {
	var paths, names, lines, flags, edits []string
	for _, s := range found {
		names = append(names, s.name)
		if slices.Contains(paths, s.path) {
			continue
		}
		paths = append(paths, s.path)
		if more, isEnvFile := r.flagsForEnvFile(dir, s.path, secrets); isEnvFile {
			lines, flags = append(lines, worktree.Pattern(s.path)), append(flags, more...)
		} else {
			edits = append(edits, fmt.Sprintf("%q", s.path))
		}
	}
	subject, list := fmt.Sprintf("%q contains", paths[0]), strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " and ")
	if len(paths) > 1 {
		subject = fmt.Sprintf("%q and %s contain", paths[0], textfmt.Count(len(paths)-1, "other file"))
	}
	message := suggest.Textf("%s the secret %s, and the cluster stores uploaded files long after the job", subject, list)
	if lines != nil {
		label := "Exclude it from uploads"
		if isBatch { // sbatch has no --env-file
			label += ", and export its other variables before you submit"
		} else if flags != nil {
			label += ", and add " + textfmt.ShellLine(flags) + " so that the job keeps its other values"
		}
		message = message.With(mirror.AppendStep(label, dir, lines...))
	}
	if edits != nil {
		message = message.With(suggest.Advice("Remove the value from " + textfmt.Ellipsis(strings.Join(edits, ", "), 500) + ", and let the job read the environment variable"))
	}
	return message
}

// flagsForEnvFile returns the flags that the submission lacks to pass the variables of a project file.
// isEnvFile is false for a template, and for a file that --env-file cannot read.
func (r *Tracker) flagsForEnvFile(dir, name string, secrets map[string]string) (flags []string, isEnvFile bool) {
	base, file := path.Base(name), filepath.Join(dir, name)
	isTemplate := slices.Contains([]string{".example", ".sample", ".template"}, path.Ext(base))
	if isNamedEnv := strings.HasPrefix(base, ".env.") || strings.HasSuffix(base, ".env"); isTemplate || !isNamedEnv {
		return nil, false
	}
	parsed, err := envfile.Read(file)
	if err != nil {
		return nil, false
	}
	for _, passed := range r.VariableFiles {
		if localpath.Real(passed) == file {
			return nil, true
		}
	}
	flags = []string{"--env-file", filepath.Join(r.Files, name)}
	for _, variable := range slices.Sorted(maps.Keys(parsed.Variables)) {
		isInValue := func(secret string) bool {
			return strings.Contains(parsed.Variables[variable], strings.TrimSpace(secret))
		}
		if secrets[variable] == "" && slices.ContainsFunc(slices.Collect(maps.Values(secrets)), isInValue) {
			flags = append(flags, "--secret", variable) // or the submission would be refused again
		}
	}
	return flags, true
}
