package mcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// FilesArgs are the arguments of the tool files.
type FilesArgs struct {
	Job   string `json:"job" jsonschema:"ID of your job or array."`
	Path  string `json:"path,omitempty" jsonschema:"Only this file or directory, such as out."`
	Read  bool   `json:"read,omitempty" jsonschema:"Return the file at path: text up to 50000 bytes, or an image (PNG, JPEG, GIF, WebP) up to 3.5 MB."`
	Saved bool   `json:"saved,omitempty" jsonschema:"Use the last rc save."`
}

// Files lists the results of a job or an array, or returns one that is a text or a picture.
func (t *Tools) Files(ctx context.Context, in FilesArgs, _ func(string)) (*Answer, error) {
	return t.listOrRead(ctx, in, false)
}

// PictureArgs are the arguments of the tool picture.
type PictureArgs struct {
	Job  string `json:"job" jsonschema:"ID of your job."`
	Path string `json:"path" jsonschema:"A PNG, JPEG, GIF or WebP file."`
}

// Picture returns a picture among the results of a job, in a size that models accept.
func (t *Tools) Picture(ctx context.Context, in PictureArgs, _ func(string)) (*Answer, error) {
	return t.listOrRead(ctx, FilesArgs{Job: in.Job, Path: in.Path, Read: true}, true)
}

// listOrRead is Files. scale: the file must be a picture, and is scaled down.
func (t *Tools) listOrRead(ctx context.Context, in FilesArgs, scale bool) (*Answer, error) {
	path, err := files.CleanPath(in.Path)
	switch {
	case err != nil:
		return nil, err
	case in.Read && describe.IsArrayID(in.Job):
		return nil, failure.Misuse(suggest.Text("read needs a job").
			With(callStep("List the jobs of the array with their files", "files", "job", in.Job)))
	case in.Read && path == ".":
		return nil, failure.Misuse(suggest.Text("read needs the path of a file").With(callStep("List them", "files", "job", in.Job)))
	}
	owner, err := t.conf.NewClient(client.Options{Submitter: t.conf.Submitter})
	if err != nil {
		return nil, err
	}
	defer owner.Close()
	list, err := files.Of(ctx, owner, t.cluster(nil), in.Job, files.Query{Path: path, Saved: in.Saved})
	if err != nil {
		return nil, err
	}
	a := &Answer{Job: list.ID}
	if in.Read {
		err = readFile(ctx, owner, a, list, path, in.Saved, scale)
	} else {
		err = t.showFiles(a, list)
	}
	if hint := list.VolumeHint(); hint != "" {
		a.Message += "\nNote: " + human.Clean(hint)
	}
	for _, warning := range list.ShortWarnings() {
		a.Message += "\nWarning: " + human.Clean(warning)
	}
	return a, err
}

// showFiles puts as many lines of a list into an answer as fit.
func (t *Tools) showFiles(a *Answer, list *files.List) error {
	var text strings.Builder
	if err := list.Print(&text, table.FormatTable, t.Now()); err != nil {
		return err
	}
	a.Message, a.Output = human.Clean(list.Summary()), text.String()
	if len(a.Output) > DefaultOutput {
		a.Output = a.Output[:strings.LastIndex(a.Output[:DefaultOutput], "\n")+1]
		a.Message += fmt.Sprintf(". Only the first %d are listed; narrow the list with path", strings.Count(a.Output, "\n")-1)
	}
	if len(list.Files) > 0 {
		id := list.Files[0].JobID
		a.Message = addSentences(a.Message, suggest.Steps(
			callStep("Read a small text file", "files", "job", id, "path", blank, "read", true),
			callStep("Look at a picture", "picture", "job", id, "path", blank)))
	}
	return nil
}

// readFile puts the file at path into an answer. list has what is at or below it.
func readFile(ctx context.Context, owner *client.Client, a *Answer, list *files.List, path string, saved, scale bool) error {
	if len(list.Files) == 0 { // so it is incomplete
		return errors.New(strings.Join(list.ShortWarnings(), "; "))
	}
	f := &list.Files[0]
	if f.Path != path {
		return suggest.Textf("%q is a directory", path).With(callStep("List it", "files", "job", list.ID, "path", path)).Err()
	}
	if f.Target != "" {
		return fmt.Errorf("%q is a link to %q; read that file if it is among the results", path, f.Target)
	}
	arguments := []any{"job", list.ID, "paths", []string{path}}
	if saved {
		arguments = append(arguments, "saved", true)
	}
	ways := []suggest.Step{callStep("Download it", "fetch", arguments...), list.CopyStep("In a shell", f)}
	look := callStep("For a picture", "picture", "job", list.ID, "path", path)
	limit, convert := int64(maxScaled), scaledPicture
	if !scale {
		limit, convert = maxPicture, pictureOf
		ways = append(ways, look)
	}
	data, err := f.Read(ctx, owner, limit)
	switch {
	case errors.Is(err, files.ErrTooLarge):
		return suggest.Textf("%q exceeds %d bytes, the limit for an image; the limit for text is %d", path, limit, maxOutput).
			With(ways...).Err()
	case err != nil:
		return err
	}
	a.Message = fmt.Sprintf("%s of job %s has %s", localpath.Quoted(path), list.ID, textfmt.Count(len(data), "byte"))
	a.picture, err = convert(data)
	switch {
	case err != nil:
		return suggest.Textf("%q %v", path, err).With(ways...).Err()
	case scale:
	case a.picture != nil:
		a.Message = addSentences(a.Message+", and is attached as a picture", suggest.Steps(look.Labeled("If you cannot see it")))
	case len(data) > maxOutput:
		return suggest.Textf("%q has more than %d bytes", path, maxOutput).With(ways...).Err()
	case !utf8.Valid(data) || bytes.Contains(data, []byte{0}):
		return suggest.Textf("%q is neither UTF-8 text nor a PNG, JPEG, GIF or WebP image", path).With(ways...).Err()
	default:
		a.Output = textfmt.Lines(string(data))
	}
	return nil
}
