import sys

import openai

question = [{"role": "user", "content": "What is the capital of France?"}]
try:
    chat = openai.OpenAI(max_retries=0).chat.completions
    for part in chat.create(model=sys.argv[1], messages=question, max_tokens=12, temperature=0, stream=True):
        print(part.choices and part.choices[0].delta.content or "", end="")
except openai.APIStatusError as error:
    print(error)
