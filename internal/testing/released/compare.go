package released

import (
	"fmt"
	"slices"
)

// kind is a kind of names on which programs depend.
type kind struct {
	name string
	// least is a number of names that every release has. If fewer are found, the code has a form
	// that read does not support, and a removal would not be noticed.
	least int
	// read returns the names in any order, and may repeat them.
	read func(*tree) ([]string, error)
}

// kinds are all kinds, except for the Go API. Each least is about half of the number in c91ab610,
// or less.
var kinds = []kind{
	{"verb of rc", 30, verbsOf(rcPackage)},
	{"verb of rcd", 10, verbsOf(rcdPackage)},
	{"flag of rc", 400, flagsOf(rcPackage)},
	{"flag of rcd", 130, flagsOf(rcdPackage)},
	{"variable of rc", 4, variablesOf(rcPackage)},
	{"variable of the agent", 2, variablesOf(agentPackage)},
	{"variable of the controller", 12, column(controllerKeysTable, 1)},
	{"exit code of rc", 6, exitCodesOf(rcPackage)},
	{"exit code of rcd", 2, exitCodesOf(rcdPackage)},
	{"route", 200, routes},
	{"name in OpenAPI", 50, generatedNames},
	{"route of the agent", 1, agentRoutes},
	{"JSON field of the API", 600, apiFields},
	{"JSON field of a type", 800, typeFields},
	{"JSON field of rc", 400, outputOf(rcPackage)},
	{"JSON field of rcd", 60, outputOf(rcdPackage)},
	{"key of controller.yaml", 11, column(controllerKeysTable, 0)},
	{"key of agent.yaml", 23, yamlKeysOf(agentPackage)},
	{"key of the configuration of rc", 7, yamlKeysOf(rcPackage)},
	{"setting", 15, column(settingsTable, 0)},
	{"variable of a job", 13, jobVariables},
	{"variable that rc sets", 1, variablesSetByRC},
	{"variable of a script", 2, scriptVariables},
	{"metric", 24, metrics},
	{"MCP tool", 40, tools},
}

// names returns the names of a kind, sorted.
func (k kind) names(t *tree) ([]string, error) {
	names, err := k.read(t)
	if err != nil {
		return nil, fmt.Errorf("read each %s in %q: %w", k.name, t.dir, err)
	}
	names = sorted(names)
	if len(names) < k.least {
		return nil, fmt.Errorf("%s: found %d in %q, expected at least %d; if the code has a new form, add that form to internal/testing/released",
			k.name, len(names), t.dir, k.least)
	}
	return names, nil
}

// gone returns the names of a kind that only the released tree has.
func (k kind) gone(released, current *tree) ([]string, error) {
	before, err := k.names(released)
	if err != nil {
		return nil, err
	}
	after, err := k.names(current)
	if err != nil {
		return nil, err
	}
	return prefixed(k.name+" is gone: ", without(before, after)), nil
}

// compare returns one line for each difference that can break a program which was written against
// the released tree.
func compare(released, current *tree) ([]string, error) {
	breaks, err := allGone(kinds, released, current)
	if err != nil {
		return nil, err
	}
	changes, err := goChanges(released, current)
	return append(breaks, changes...), err
}

func allGone(kinds []kind, released, current *tree) ([]string, error) {
	var breaks []string
	for _, k := range kinds {
		gone, err := k.gone(released, current)
		if err != nil {
			return nil, err
		}
		breaks = append(breaks, gone...)
	}
	return breaks, nil
}

// interfaceKinds are the kinds of the commands and of the API. Each least is about half of the number in
// e8ce90ec, or less.
var interfaceKinds = []kind{
	{"verb of rc", 15, verbsOf(rcPackage)},
	{"verb of rcd", 5, verbsOf(rcdPackage)},
	{"flag of rc", 100, flagsOf(rcPackage)},
	{"flag of rcd", 30, flagsOf(rcdPackage)},
	{"exit code of rc", 3, exitCodesOf(rcPackage)},
	{"exit code of rcd", 2, exitCodesOf(rcdPackage)},
	{"route", 50, routes},
	{"name in OpenAPI", 25, generatedNames},
	{"JSON field of the API", 200, apiFields},
	{"JSON field of rc", 100, outputOf(rcPackage)},
}

// compareInterfaces is compare for the commands, the API and package client.
func compareInterfaces(released, current *tree) ([]string, error) {
	breaks, err := allGone(interfaceKinds, released, current)
	if err != nil {
		return nil, err
	}
	changes, err := goChanges(released.only(clientPackage), current)
	return append(breaks, changes...), err
}

// sorted sorts names, and removes repetitions.
func sorted(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

func prefixed(prefix string, names []string) []string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = prefix + name
	}
	return all
}

// without returns the elements of all that are not in some.
func without[E comparable](all, some []E) []E {
	return slices.DeleteFunc(slices.Clone(all), func(e E) bool { return slices.Contains(some, e) })
}
