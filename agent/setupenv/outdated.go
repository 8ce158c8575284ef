package setupenv

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A job and a build can write the same path, such as a compiled extension. The job's version reaches
// later jobs through --mirror, --from or --resume, and must not hide a build of newer sources.

// conflict describes a path that both an earlier job and the current build have written.
type conflict struct {
	sourceIsNewer bool // an input of the build was modified after the job's version
	buildIsNewer  bool // the build finished after the job's version
	isRetry       bool // the job's version may come from an earlier attempt of this job
	isCode        bool // see isCode
	// built identifies the build's version, and builtBefore those of the other builds on this host
	// that precede the job's version. See contentsOf.
	built       string
	builtBefore []string
}

// buildWins reports whether the job's version is outdated.
func (c conflict) buildWins() bool {
	productChanged := slices.ContainsFunc(c.builtBefore, func(old string) bool { return old != c.built })
	if len(c.builtBefore) > 0 && !productChanged {
		return false // for example, downloaded weights that a job has fine-tuned
	}
	if c.sourceIsNewer {
		// Without an earlier build to compare, only code is assumed to depend on the sources. Replacing
		// data could discard a job's work.
		return productChanged || c.isCode
	}
	// A newer build alone proves nothing, because each host builds the same sources again.
	return c.buildIsNewer && productChanged && !c.isRetry
}

// codeExtensions are those of compiled code and generated sources.
var codeExtensions = strings.Fields(".a .c .cc .cpp .cu .cubin .cuh .fatbin .h .hpp .o .ptx .py .pyi .so")

// isCode reports whether a build product is a program or a part of one.
func isCode(name string, mode fs.FileMode) bool {
	return mode&0o100 != 0 || slices.Contains(codeExtensions, path.Ext(name))
}

// removeOutdated removes the files of earlier jobs that the products of a build supersede.
func (j *job) removeOutdated(b *built) error {
	edited, finished := j.files.lastEdit(b), j.store.finishTime(b)
	others := sync.OnceValue(func() []*built { return j.store.otherBuilds(b) })
	attempt, _ := strconv.Atoi(os.Getenv(attemptEnv))
	var replaced, retained []string
	for _, p := range b.Products {
		name := string(p.Path)
		written, ok := j.files.writtenByJob(name)
		if !ok || p.Mode.IsDir() {
			continue
		}
		c := conflict{sourceIsNewer: edited.After(written), buildIsNewer: finished.After(written), isRetry: attempt > 1, isCode: isCode(name, p.Mode)}
		if !c.sourceIsNewer && !c.buildIsNewer {
			continue
		}
		c.built = j.store.productContents(b, name)
		if own, _ := contentsOf(j.files.root, name, io.Discard); own == c.built {
			continue
		}
		c.builtBefore = j.store.productsBefore(others(), name, written)
		if !c.buildWins() {
			retained = append(retained, name)
			continue
		}
		if err := j.files.root.Remove(name); err != nil {
			return err
		}
		replaced = append(replaced, name)
	}
	if len(replaced) > 0 {
		j.say("using the setup's version of %s, because the version from an earlier job is outdated", summarizePaths(replaced))
	}
	if len(retained) > 0 {
		j.say("using an earlier run's version of %s instead of the setup's version", summarizePaths(retained))
	}
	return nil
}

func summarizePaths(names []string) string {
	if len(names) == 1 {
		return strconv.Quote(names[0])
	}
	return fmt.Sprintf("%q and %d more", names[0], len(names)-1)
}

// writtenByJob returns the modification time of a file that comes from neither the submission nor a build.
func (f *files) writtenByJob(name string) (time.Time, bool) {
	if _, given := f.given[name]; given || f.isSubmitted(name) {
		return time.Time{}, false
	}
	info, err := f.root.Lstat(name)
	if err != nil || info.IsDir() {
		return time.Time{}, false
	}
	return info.ModTime(), true
}

// lastEdit returns the latest modification time among the submitted inputs of a build. It ignores
// times in the future, which would outdate everything that a job writes.
func (f *files) lastEdit(b *built) (last time.Time) {
	now := time.Now()
	for _, in := range b.Inputs {
		name := string(in.Path)
		if _, patched := f.given[name]; patched || in.Contents == "" {
			continue
		}
		info, err := f.root.Lstat(name)
		if err == nil && info.ModTime().After(last) && info.ModTime().Before(now) {
			last = info.ModTime()
		}
	}
	return last
}

// finishTime is b.At by the file system's coarser clock, so that it is comparable with file times.
func (s *Store) finishTime(b *built) time.Time {
	info, err := s.root.Lstat(path.Join(b.name, builtFile))
	if err != nil {
		return b.At
	}
	return info.ModTime()
}

// otherBuilds returns the other builds of b's project. Without --mirror, the commands identify a project.
func (s *Store) otherBuilds(b *built) []*built {
	return slices.DeleteFunc(s.builds(""), func(other *built) bool {
		sameProject := other.Project == b.Project && (b.Project != "" || other.Text == b.Text)
		return !sameProject || other.name == b.name
	})
}

// productsBefore returns the productContents of the builds that had written a path by a time.
func (s *Store) productsBefore(builds []*built, name string, limit time.Time) (contents []string) {
	for _, b := range builds {
		if s.finishTime(b).After(limit) {
			continue
		}
		if product := s.productContents(b, name); product != "" {
			contents = append(contents, product)
		}
	}
	return contents
}

// productContents is contentsOf for a product, or "" if the build did not write it.
func (s *Store) productContents(b *built, name string) string {
	contents, _ := contentsOf(s.root, path.Join(b.name, projectDir, name), io.Discard)
	return contents
}
