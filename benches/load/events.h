// An event loop with TCP connections on loopback, and timers. Times are in microseconds.
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum { SECOND = 1000000, MAX_SOCKETS = 1 << 16 };

// A zero byte follows the data, so that string functions can search it.
typedef struct {
  char *data;
  size_t length;
} Buffer;

// Identifies a connection even after another one has got its descriptor.
typedef struct {
  int fd;
  unsigned generation;
} Connection;

// Each program defines these four.
void on_accept(Connection connection);
void on_input(Connection connection, Buffer *input);
void on_close(Connection connection);
void on_timer(Connection connection, Buffer data);

long now(void);
_Noreturn void die(const char *what);

void append(Buffer *buffer, const void *data, size_t length);
void consume(Buffer *buffer, size_t length);

void start_events(void);
void listen_at(int port);
Connection connect_to(int port);
bool is_open(Connection connection);
// Queues what the socket doesn't take at once. Ignores a closed connection.
void send_to(Connection connection, const void *data, size_t length);
// Doesn't call `on_close`.
void disconnect(Connection connection);
// Timers with the same time fire in the order in which they were set. The loop frees `data`.
void set_timer(long at, Connection connection, Buffer data);
// Handles the next events, or returns at `deadline`.
void handle_events(long deadline);
