package mcp

import (
	"context"
	"errors"
	"reflect"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"rcd/internal/textfmt"
)

const toolsGuide = `rc leases GPUs and other devices exclusively, and runs commands on their hosts. Call preview before you take a device. run waits for a command for some seconds; after that, it continues, and output reads on. For several commands on one device, use hold, then run with "in", then stop. For one command with many values, use run with "each". Stop what you no longer need, because others wait for it.
The host does not have your local files: use "sync" with a directory. files lists and reads what a job wrote there, and picture shows one of its pictures. fetch brings those files to your directory, and never replaces your edits.`

// Serve serves the tools until the client disconnects or t.ctx ends.
func Serve(t *Tools, version string) error {
	return newServer(t, version).Run(t.ctx, &mcp.StdioTransport{})
}

func newServer(t *Tools, version string) *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "rc", Version: version},
		&mcp.ServerOptions{Instructions: toolsGuide + t.secrets.guide(), Capabilities: &mcp.ServerCapabilities{}})
	add(server, t, "status", "Show which devices are free, who waits for devices, your jobs, and the services. With an ID: the details of a job, such as why it waits, of a device or of a service.", reads, t.Status)
	add(server, t, "preview", "Show which devices match, who uses them, and when a job would start. Takes no device.", reads, t.preview)
	add(server, t, "run", "Run a command on a device. Waits for a free device and for the end of the command, but only for some time: then the job continues, and the result contains its ID.", runs, t.Run)
	add(server, t, "again", "Run a job or an array of yours again, with the same files and options except those that you give. Waits like run.", runs, t.Again)
	add(server, t, "change", "Change the time limit, the priority or the name of a queued job or array of yours. It keeps its place in the queue.", changes, t.Change)
	add(server, t, "extend", "Add time to the limit of a job or a hold of yours, before it ends.", reserves, t.Extend)
	add(server, t, "output", "Read the output of a job from an offset, or its last lines, and whether it has ended. Can first wait for the end of the job.", reads, t.Output)
	add(server, t, "files", "List the files that a job of yours has written in its directory, or read a small text file among them. To look at a picture, use the tool picture.", reads, t.Files)
	addPicture(server, t)
	add(server, t, "fetch", "Bring the files that a job or an array of yours has written to the directory of its sync, where a local run would have put them. A file that you have edited stays, and the result is written beside it.", changes, t.Fetch)
	add(server, t, "hold", "Reserve a device for several commands. Run them with the tool run and its argument in. Release the device with stop.", reserves, t.Hold)
	add(server, t, "requeue", "Stop a running job of yours, or those of an array, and queue it again behind the jobs that wait, with the same ID and output.", restarts, t.Requeue)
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
			return nil, nil, err
		}
		return resultOf(a), a, nil
	})
}

// addPicture adds the tool picture. It has no structured output, because some clients then drop the content.
func addPicture(server *mcp.Server, t *Tools) {
	server.AddReceivingMiddleware(normalizing("picture", argumentsOf(reflect.TypeFor[PictureArgs]())))
	about := &mcp.Tool{Name: "picture", Description: "Look at a picture that a job of yours has written. A large one is scaled down.", Annotations: &reads}
	mcp.AddTool(server, about, func(ctx context.Context, _ *mcp.CallToolRequest, in PictureArgs) (*mcp.CallToolResult, any, error) {
		a, err := Call(ctx, t, t.Picture, in, func(string) {})
		if err != nil {
			return nil, nil, err
		}
		return resultOf(a), nil, nil
	})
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
					refused := &mcp.CallToolResult{}
					refused.SetError(errors.New(textfmt.Line(err.Error())))
					return refused, nil
				}
				call.Params.Arguments = exact
			}
			return handler(ctx, method, request)
		}
	}
}
