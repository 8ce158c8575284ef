package released

import (
	"go/ast"
	"strings"
)

// metrics returns the metrics and their labels: the arguments of calls that start with a name rc_…,
// and go to the package that wraps Prometheus.
func metrics(t *tree) (names []string, err error) {
	for c, call := range find[*ast.CallExpr](t.allCode()...) {
		f := c.callee(call)
		if len(call.Args) == 0 || !strings.HasPrefix(c.text(call.Args[0]), "rc_") || !wraps(f, "github.com/prometheus/") {
			continue
		}
		metric := c.text(call.Args[0])
		names = append(names, metric)
		for i, argument := range call.Args {
			if strings.HasPrefix(parameterAt(f, i).Name(), "label") {
				names = append(names, metric+"{"+c.text(argument)+"}")
			}
		}
	}
	return names, nil
}
