package released

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
)

// addTool is the function of the MCP SDK that derives the schemas of a tool from its type arguments.
const addTool = "github.com/modelcontextprotocol/go-sdk/mcp.AddTool"

var toolName = regexp.MustCompile(`^[\w-]+$`)

// tools returns the MCP tools with their arguments and results. A tool is a call of addTool, or of a
// generic function that calls it. Its name is the first constant word in the call.
func tools(t *tree) (names []string, err error) {
	for c, call := range find[*ast.CallExpr](t.allCode()...) {
		schemas := t.schemasOfTool(c, call)
		if schemas == nil {
			continue
		}
		words := texts(c.part(call))
		at := slices.IndexFunc(words, toolName.MatchString)
		if _, generic := schemas[0].(*types.TypeParam); generic || at < 0 {
			continue
		}
		tool := words[at]
		names = slices.Concat(names, []string{tool}, jsonFields(tool+" argument", schemas[0]), jsonFields(tool+" result", schemas[1]))
	}
	return names, nil
}

// schemasOfTool returns the types of the arguments and of the result, or nil if call adds no tool.
func (t *tree) schemasOfTool(c code, call *ast.CallExpr) []types.Type {
	if c.calls(call, addTool) {
		return c.typeArguments(call)
	}
	f := c.callee(call)
	wrapper, ok := t.declared[f]
	if !ok || f.Signature().TypeParams().Len() == 0 {
		return nil
	}
	for _, inner := range find[*ast.CallExpr](wrapper) {
		if !wrapper.calls(inner, addTool) {
			continue
		}
		schemas := wrapper.typeArguments(inner)
		for i, schema := range schemas {
			if parameter, ok := schema.(*types.TypeParam); ok {
				schemas[i] = c.typeArguments(call)[parameter.Index()]
			}
		}
		return schemas
	}
	return nil
}
