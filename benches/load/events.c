// See events.h.
#include "events.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

// The analyzer of gcc 12 loses track of the buffers in `sockets`.
#pragma GCC diagnostic ignored "-Wanalyzer-malloc-leak"

enum { MAX_TIMERS = 1 << 20, MAX_EVENTS = 256 };

typedef struct {
  unsigned generation;
  Buffer input, output;
} Socket;

typedef struct {
  long at, order;
  Connection connection;
  Buffer data;
} Timer;

static Socket sockets[MAX_SOCKETS];
static int poller, listener = -1;
// A binary heap, with the earliest timer first.
static Timer timers[MAX_TIMERS];
static int timer_count;

long now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND + time.tv_nsec / 1000;
}

void die(const char *what) {
  fprintf(stderr, "%s: %s (%m)\n", program_invocation_short_name, what);
  exit(1);
}

// === Buffers ===

void append(Buffer *buffer, const void *data, size_t length) {
  char *larger = realloc(buffer->data, buffer->length + length + 1);
  if (!larger) die("out of memory");
  memcpy(larger + buffer->length, data, length);
  buffer->data = larger;
  buffer->length += length;
  larger[buffer->length] = 0;
}

void consume(Buffer *buffer, size_t length) {
  if (length < buffer->length) {
    buffer->length -= length;
    memmove(buffer->data, buffer->data + length, buffer->length + 1);
  } else {
    free(buffer->data);
    *buffer = (Buffer){0};
  }
}

// === Connections ===

static void watch(int operation, int fd, unsigned events) {
  if (epoll_ctl(poller, operation, fd, &(struct epoll_event){events, {.fd = fd}})) die("epoll_ctl");
}

static Connection adopt(int fd) {
  if (fd < 0 || fd >= MAX_SOCKETS) die("can't open a socket");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  watch(EPOLL_CTL_ADD, fd, EPOLLIN);
  return (Connection){fd, ++sockets[fd].generation};
}

static Connection new_socket(void) { return adopt(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0)); }

static struct sockaddr_in loopback(int port) {
  return (struct sockaddr_in){AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
}

void listen_at(int port) {
  struct sockaddr_in address = loopback(port);
  listener = new_socket().fd;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind(listener, (void *)&address, sizeof address) || listen(listener, MAX_SOCKETS)) die("can't listen");
}

Connection connect_to(int port) {
  struct sockaddr_in address = loopback(port);
  Connection connection = new_socket();
  // Closes with a reset, so that the next round finds no ports in TIME_WAIT.
  setsockopt(connection.fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
  if (connect(connection.fd, (void *)&address, sizeof address) && errno != EINPROGRESS) die("can't connect");
  return connection;
}

bool is_open(Connection connection) { return sockets[connection.fd].generation == connection.generation; }

// Returns how many bytes the socket took. After an error, the next read closes the connection.
static size_t send_some(int fd, const void *data, size_t length) {
  ssize_t sent = send(fd, data, length, MSG_NOSIGNAL);
  return sent < 0 ? 0 : sent;
}

void send_to(Connection connection, const void *data, size_t length) {
  if (!is_open(connection)) return;
  Buffer *output = &sockets[connection.fd].output;
  size_t sent = output->length ? 0 : send_some(connection.fd, data, length);
  if (sent == length) return;
  append(output, (const char *)data + sent, length - sent);
  watch(EPOLL_CTL_MOD, connection.fd, EPOLLIN | EPOLLOUT);
}

void disconnect(Connection connection) {
  if (!is_open(connection)) return;
  Socket *socket = &sockets[connection.fd];
  socket->generation++;
  consume(&socket->input, socket->input.length);
  consume(&socket->output, socket->output.length);
  close(connection.fd);
}

static void flush(int fd) {
  Buffer *output = &sockets[fd].output;
  consume(output, send_some(fd, output->data, output->length));
  if (!output->length) watch(EPOLL_CTL_MOD, fd, EPOLLIN);
}

static void receive(int fd) {
  static char data[1 << 18];
  Connection connection = {fd, sockets[fd].generation};
  ssize_t length = recv(fd, data, sizeof data, 0);
  if (length > 0) {
    append(&sockets[fd].input, data, length);
    on_input(connection, &sockets[fd].input);
  } else if (length == 0 || errno != EAGAIN) {
    disconnect(connection);
    on_close(connection);
  }
}

static void accept_all(void) {
  for (int fd; (fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0;) on_accept(adopt(fd));
  if (errno != EAGAIN && errno != ECONNABORTED) die("can't accept");
}

// === Timers ===

static bool is_earlier(Timer a, Timer b) { return a.at < b.at || (a.at == b.at && a.order < b.order); }

void set_timer(long at, Connection connection, Buffer data) {
  static long order;
  if (timer_count == MAX_TIMERS) die("too many timers");
  Timer timer = {at, order++, connection, data};
  int place = timer_count++;
  for (; place && is_earlier(timer, timers[(place - 1) / 2]); place = (place - 1) / 2)
    timers[place] = timers[(place - 1) / 2];
  timers[place] = timer;
}

static Timer take_earliest(void) {
  Timer earliest = timers[0], last = timers[--timer_count];
  int place = 0;
  for (int child; (child = 2 * place + 1) < timer_count; place = child) {
    if (child + 1 < timer_count && is_earlier(timers[child + 1], timers[child])) child++;
    if (!is_earlier(timers[child], last)) break;
    timers[place] = timers[child];
  }
  timers[place] = last;
  return earliest;
}

// === The loop ===

void start_events(void) {
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files)) die("getrlimit");
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  // By default, the kernel may delay a timer by 50 microseconds.
  prctl(PR_SET_TIMERSLACK, 1000);
  poller = epoll_create1(0);
}

void handle_events(long deadline) {
  if (timer_count && timers[0].at < deadline) deadline = timers[0].at;
  long wait = deadline - now();
  if (wait < 0) wait = 0;
  struct timespec timeout = {wait / SECOND, wait % SECOND * 1000};
  struct epoll_event events[MAX_EVENTS];
  int count = epoll_pwait2(poller, events, MAX_EVENTS, &timeout, NULL);
  if (count < 0 && errno != EINTR) die("epoll_pwait2");
  for (int i = 0; i < count; i++) {
    int fd = events[i].data.fd;
    if (fd == listener) {
      accept_all();
      continue;
    }
    if (events[i].events & EPOLLOUT) flush(fd);
    if (events[i].events & ~EPOLLOUT) receive(fd);
  }
  for (long time = now(); timer_count && timers[0].at <= time;) {
    Timer timer = take_earliest();
    on_timer(timer.connection, timer.data);
    free(timer.data.data);
  }
}
