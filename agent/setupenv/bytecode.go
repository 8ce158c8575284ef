package setupenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// A program imports a small part of its environment, so a build compiles no bytecode. Instead, jobs
// keep what they compile in bytecodeDir. Python's own __pycache__ is not safe to share: it identifies
// a source by its size and modification time, and loaders that rewrite code also write there.

// compileVariables tell the installers whether to compile bytecode.
func compileVariables() []string {
	if os.Getenv("PYTHONDONTWRITEBYTECODE") != "" {
		return []string{"UV_COMPILE_BYTECODE=1"} // pip does by default
	}
	return []string{"PIP_COMPILE=0"}
}

// bytecodeHook makes Python use bytecodeDir for the environment's modules that have no .pyc file.
// An entry is named after the source text and the compiler, so it is valid for any job that finds it.
// It begins with a checksum, so a partial write is only a cache miss.
//
// The hook must parse in every Python, and imports only modules that are loaded at startup.
const bytecodeHook = `
def cache_bytecode(built, cache):
    import _imp, marshal, _frozen_importlib_external as external
    from _imp import source_hash
    from _io import FileIO
    from posix import access
    loader, prefix = external.SourceFileLoader, __file__.rsplit("/", 4)[0] + "/"
    usual_get_code, usual_set_data, usual_to_code = loader.get_code, loader.set_data, loader.source_to_code
    compiler = "%%s-%%s-%%d" %% (sys.implementation.cache_tag, external.MAGIC_NUMBER.hex(), sys.flags.optimize)

    def read(path):
        try:
            with FileIO(path) as file:
                return file.read()
        except OSError:
            return None

    def is_usual(method):
        return type(method) is type(read) and method.__globals__ is vars(external)

    def rewrites_code(self):
        overridden = type(self).source_to_code is not usual_to_code or "source_to_code" in vars(self)
        return overridden or type(compile) is not type(len)

    def get_code(self, fullname):
        path = self.get_filename(fullname)
        in_environment = isinstance(path, str) and path.startswith(prefix)
        if not in_environment or rewrites_code(self) or access(external.cache_from_source(path), 0):
            return usual_get_code(self, fullname)
        source = self.get_data(path)
        entry = "%%s/%%s-%%d.%%s" %% (cache, source_hash(0, source).hex(), len(source), compiler)
        data = read(entry) or b""
        if data[:8] == source_hash(0, data[8:]):
            code = marshal.loads(data[8:])
            _imp._fix_co_filename(code, path)
            return code
        if source != read(built + path[len(prefix):]): # the job has changed or installed it
            return usual_get_code(self, fullname)
        code = compile(source, path, "exec", dont_inherit=True)
        data = marshal.dumps(code)
        try:
            with FileIO(entry, "w") as file:
                file.write(source_hash(0, data) + data)
        except OSError:
            pass
        return code

    def set_data(self, path, *args, **options):
        if not str(path).startswith(built): # root can write to an environment that jobs share
            usual_set_data(self, path, *args, **options)

    loader.set_data = set_data
    if is_usual(usual_to_code) and is_usual(usual_get_code): # else a .pth file has replaced one
        loader.get_code = get_code

if sys.version_info >= (3, 7) and sys.implementation.cache_tag:
    cache_bytecode(%s, %s)
`

// bytecodeHookFor returns the hook for a site-packages directory of the build in dir.
func bytecodeHookFor(dir, packages string) string {
	prefix := filepath.Join(packages, "../../..") + "/"
	return fmt.Sprintf(bytecodeHook, strconv.QuoteToASCII(prefix), strconv.QuoteToASCII(filepath.Join(dir, bytecodeDir)))
}

// inheritedAge limits the age of the bytecode that a build takes from its base. Otherwise the entries
// of removed packages would accumulate.
const inheritedAge = 30 * 24 * time.Hour

// createBytecodeDir creates the build's bytecodeDir, with the recent entries of its base.
func (w *builder) createBytecodeDir() error {
	dir := filepath.Join(w.dir, bytecodeDir)
	if err := os.Mkdir(dir, 0o700); err != nil || w.base == nil {
		return err
	}
	from := filepath.Join(w.Store, w.base.name, bytecodeDir)
	entries, _ := os.ReadDir(from) // what is missing is compiled again
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) < inheritedAge {
			_ = os.Link(filepath.Join(from, e.Name()), filepath.Join(dir, e.Name()))
		}
	}
	return nil
}
