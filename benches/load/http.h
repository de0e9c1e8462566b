// Reads HTTP/1.1 messages as oncegate and curl write them: without chunks, and one at a time.
#pragma once

#include <stdlib.h>
#include <string.h>

#include "events.h"

// Returns the value of a header, or NULL. Takes the name as "\r\nname: ", in lower case.
static inline const char *header(const Buffer *message, const char *name) {
  const char *end = strstr(message->data, "\r\n\r\n");
  const char *line = end ? memmem(message->data, end - message->data, name, strlen(name)) : NULL;
  return line ? line + strlen(name) : NULL;
}

static inline bool is_complete(const Buffer *message) {
  const char *end = strstr(message->data, "\r\n\r\n");
  if (!end) return false;
  const char *length = header(message, "\r\ncontent-length: ");
  return message->length >= (size_t)(end + 4 - message->data + (length ? atol(length) : 0));
}
