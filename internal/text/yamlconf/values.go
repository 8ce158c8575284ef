package yamlconf

import (
	"regexp"
	"strconv"
	"sync"
)

// ListenAddress returns the value of a key for net.Listen. A port alone means all addresses of the host,
// with a notice.
func (d *Document) ListenAddress(key, value string) string {
	if _, err := strconv.ParseUint(value, 10, 16); err != nil {
		return value
	}
	d.Noticef(d.Line(key), "%s is read as :%s, this port on all addresses; write HOST:PORT or :PORT", key, value)
	return ":" + value
}

// variable matches a variable of a shell.
var variable = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$\{?[A-Za-z_]\w*\}?`) })

// CheckPath adds a notice if the path in a key contains a variable, which is not expanded.
func (d *Document) CheckPath(key, path string) {
	if name := variable().FindString(path); name != "" {
		d.Noticef(d.Line(key), "%s contains %s, but variables are not expanded; write the complete path", key, name)
	}
}
