package mcp

import (
	"context"
	"errors"
	"reflect"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"rcd/internal/text/textfmt"
)

const toolsGuide = `rc leases GPUs and other devices exclusively, and runs commands on their hosts. Call preview before you take a device. run waits briefly; a longer job keeps running, and output reads its logs. For several commands on one device, use hold, then run with "in", then stop. For a hyperparameter sweep, use run with "each". Stop what you no longer need, because others may be waiting.
The host does not have your local files: use "sync" with a directory. files lists and reads what a job wrote there, and picture shows an image file. fetch downloads those files to your directory, and never overwrites your edits.`

// Serve serves the tools until the client disconnects or t.ctx ends.
func Serve(t *Tools, version string) error {
	return newServer(t, version).Run(t.ctx, &mcp.StdioTransport{})
}

func newServer(t *Tools, version string) *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "rc", Version: version},
		&mcp.ServerOptions{Instructions: toolsGuide + t.secrets.guide(), Capabilities: &mcp.ServerCapabilities{}})
	add(server, t, "status", "Show free devices, the queue, your jobs and services. With an ID, describe a job (including why it is queued), a device or a service.", reads, t.Status)
	add(server, t, "preview", "Show which devices match, who uses them, and when a job would start. Reserves nothing.", reads, t.preview)
	add(server, t, "run", "Run a command on a device. Waits a limited time for the job to finish. If it takes longer, the call returns the job ID and the job continues.", runs, t.Run)
	add(server, t, "again", "Rerun your job or array with the same files and options, unless overridden. Waits like run.", runs, t.Again)
	add(server, t, "change", "Change the time limit, priority or name of your queued job or array. It keeps its place in the queue.", changes, t.Change)
	add(server, t, "extend", "Extend the time limit of your job or hold before it ends.", reserves, t.Extend)
	add(server, t, "output", "Read a job's state and logs, from an offset or only the last lines. Can first wait for the job to finish.", reads, t.Output)
	add(server, t, "files", "List the files that your job wrote in its directory, or read a small text file. To view an image, use the picture tool.", reads, t.Files)
	addPicture(server, t)
	add(server, t, "fetch", "Download the results of your job or array to its sync directory, where a local run would have written them. If you edited a file, it is kept and the job's version is saved beside it.", changes, t.Fetch)
	add(server, t, "hold", "Reserve a device for several commands. To use it, call run with the in argument. Release the device with stop.", reserves, t.Hold)
	add(server, t, "requeue", "Stop your running job, or an array's running jobs, and requeue behind the waiting jobs, keeping the ID and logs.", restarts, t.Requeue)
	add(server, t, "stop", "Stop a job or an array, or release a hold and stop the jobs inside.", ends, t.Stop)
	return server
}

// The effects of tools. Clients use them to decide whether to ask the user. A command can delete or reach
// anything that its account can.
var (
	yes, no  = true, false
	reads    = mcp.ToolAnnotations{ReadOnlyHint: true, DestructiveHint: &no, IdempotentHint: true, OpenWorldHint: &no}
	runs     = mcp.ToolAnnotations{DestructiveHint: &yes, OpenWorldHint: &yes}
	reserves = mcp.ToolAnnotations{DestructiveHint: &no, OpenWorldHint: &no}
	changes  = mcp.ToolAnnotations{DestructiveHint: &no, IdempotentHint: true, OpenWorldHint: &no}
	restarts = mcp.ToolAnnotations{DestructiveHint: &yes, OpenWorldHint: &no}
	ends     = mcp.ToolAnnotations{DestructiveHint: &yes, IdempotentHint: true, OpenWorldHint: &no}
)

// add adds a tool to the server.
func add[In any](server *mcp.Server, t *Tools, name, help string, effects mcp.ToolAnnotations, tool func(context.Context, In, func(string)) (*Answer, error)) {
	server.AddReceivingMiddleware(normalizing(name, argumentsOf(reflect.TypeFor[In]())))
	about := &mcp.Tool{Name: name, Description: help, Annotations: &effects}
	mcp.AddTool(server, about, func(ctx context.Context, request *mcp.CallToolRequest, in In) (*mcp.CallToolResult, *Answer, error) {
		steps, token := 0.0, request.Params.GetProgressToken()
		a, err := Call(ctx, t, tool, in, func(message string) {
			if steps++; token != nil {
				// Progress is optional, and a lost connection ends the call.
				_ = request.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: token, Progress: steps, Message: message})
			}
		})
		if err != nil {
			return errorResult(err), nil, nil
		}
		return resultOf(a), a, nil
	})
}

// addPicture adds the tool picture. It has no structured output, because some clients then drop the content.
func addPicture(server *mcp.Server, t *Tools) {
	server.AddReceivingMiddleware(normalizing("picture", argumentsOf(reflect.TypeFor[PictureArgs]())))
	about := &mcp.Tool{Name: "picture", Description: "View an image that your job wrote. Large images are scaled down.", Annotations: &reads}
	mcp.AddTool(server, about, func(ctx context.Context, _ *mcp.CallToolRequest, in PictureArgs) (*mcp.CallToolResult, any, error) {
		a, err := Call(ctx, t, t.Picture, in, func(string) {})
		if err != nil {
			return errorResult(err), nil, nil
		}
		return resultOf(a), nil, nil
	})
}

// errorResult returns the result of a failed call. Its structured content is an Answer, because some
// clients check it against the tool's output schema.
func errorResult(err error) *mcp.CallToolResult {
	result := &mcp.CallToolResult{}
	result.SetError(err)
	if failed, ok := errors.AsType[*callError](err); ok {
		result.StructuredContent = failed.answer
	}
	return result
}

func resultOf(a *Answer) *mcp.CallToolResult {
	content := []mcp.Content{&mcp.TextContent{Text: a.text()}}
	if a.picture != nil {
		content = append(content, &mcp.ImageContent{Data: a.picture.data, MIMEType: a.picture.mediaType})
	}
	return &mcp.CallToolResult{Content: content}
}

// normalizing normalizes the arguments of a tool before the server compares them with the schema.
func normalizing(tool string, known map[string]argument) mcp.Middleware {
	return func(handler mcp.MethodHandler) mcp.MethodHandler {
		return func(ctx context.Context, method string, request mcp.Request) (mcp.Result, error) {
			if call, ok := request.(*mcp.CallToolRequest); ok && call.Params != nil && call.Params.Name == tool {
				exact, err := normalize(known, call.Params.Arguments)
				if err != nil {
					return errorResult(&callError{Answer{Message: textfmt.Line(err.Error()), Code: "usage"}}), nil
				}
				call.Params.Arguments = exact
			}
			return handler(ctx, method, request)
		}
	}
}
