// Command openai streams one chat completion with the official client, which reads OPENAI_BASE_URL and
// OPENAI_API_KEY. It prints each part on a line. It has a module of its own, so that rc does not depend on it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/openai/openai-go/v3"
	"github.com/openai/openai-go/v3/option"
)

func main() {
	client := openai.NewClient(option.WithMaxRetries(0))
	stream := client.Chat.Completions.NewStreaming(context.Background(), openai.ChatCompletionNewParams{
		Model:    "echo",
		Messages: []openai.ChatCompletionMessageParamUnion{openai.UserMessage(os.Args[1])},
	})
	for stream.Next() {
		for _, choice := range stream.Current().Choices {
			fmt.Println(choice.Delta.Content)
		}
	}
	if refused, ok := errors.AsType[*openai.Error](stream.Err()); ok {
		log.Fatalf("%d %s: %s", refused.StatusCode, refused.Code, refused.Message)
	}
	if err := stream.Err(); err != nil {
		log.Fatal(err)
	}
}
