// Sends new payments for api.c at a fixed rate, whatever the responses do. Retries each 100th success.
//
//   client NAME=NUMBER...    see `options`
//
// Prints pairs of a name and a number:
//   sent, passed   all payments, and those with a 200
//   refused        responses with a 503; with `again_ms`, this count and the next have only first tries
//   failed         other responses, and connections that closed without one
//   hung           requests without a response at the end, and those that wait for their next try
//   unknown        payments whose tries have ended with `outcome-unknown`
//   wrong          successes with a response that the API didn't make for this payment
//   p50, p99       the latency without the API's delay, in microseconds from the time a payment was due
//   pause_ms       the longest time between two successes
//
// After SIGUSR1, it sends no new payments.
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "http.h"

enum { RETRY_EVERY = 100, MAX_BURST = 64 };

static long id, port, rate = 200, seconds = 1, total = 1L << 40, in_flight = 12000, callers = 100;
static long first_caller, min_ms = 300, max_ms = 2000, hold, reuse = 1, retry = 1, patience = 10, stay;
static long again_ms, orders;

static const struct {
  const char *name;
  long *value;
} options[] = {
    {"id", &id},  // differs for each client of one API
    {"port", &port},
    {"rate", &rate},  // payments per second
    {"seconds", &seconds},
    {"total", &total},          // ends early after this many payments
    {"in_flight", &in_flight},  // the next payment waits while this many are running
    {"callers", &callers},
    {"first_caller", &first_caller},
    {"min_ms", &min_ms},  // the API's delay
    {"max_ms", &max_ms},
    {"hold", &hold},          // 1: the API waits for its release instead
    {"reuse", &reuse},        // 0: each payment opens a connection, and leaves it open
    {"retry", &retry},        // 0: retries nothing, because shadow mode would run it again
    {"patience", &patience},  // seconds to wait for the last responses
    {"stay", &stay},          // seconds to keep the connections after the report
    {"again_ms", &again_ms},  // tries a failed payment again after this time, with the same key
    {"orders", &orders},      // 1: each payment names an order
};

typedef struct {
  bool is_running, is_retry, has_failed;
  long number, expected_at, delay;
} Request;

static Request requests[MAX_SOCKETS];
// A stack of connections, some of which may have closed.
static Connection idle[MAX_SOCKETS];
static int idle_count;
static long sent, running, passed, refused, failed, wrong, unknown;
static long last_success_at, longest_pause;
static volatile sig_atomic_t is_stopping;
static Buffer latencies;

static void send_request(Connection connection, Request request) {
  char order[50] = "", body[100], text[500];
  if (orders) sprintf(order, "\"order\": \"%06ld-%012ld\", ", id, request.number);
  int body_length = sprintf(body, "{%s\"amount\": 1999, \"currency\": \"eur\"}", order);
  int length = sprintf(text,
                       "POST /v1/charges HTTP/1.1\r\nhost: api\r\nx-api-key: caller-%ld\r\n"
                       "idempotency-key: payment-%06ld-%012ld\r\nx-payment: %ld %ld %ld\r\n"
                       "content-type: application/json\r\ncontent-length: %d\r\n\r\n%s",
                       first_caller + request.number % callers, id, request.number, id, request.number,
                       request.delay, body_length, body);
  request.is_running = true;
  requests[connection.fd] = request;
  running++;
  send_to(connection, text, length);
}

static Connection free_connection(void) {
  while (idle_count)
    if (is_open(idle[--idle_count])) return idle[idle_count];
  return connect_to(port);
}

static void pay(long due) {
  long delay = hold ? -1 : 1000 * (min_ms + (max_ms - min_ms) * drand48());
  send_request(free_connection(), (Request){.number = sent++, .expected_at = due + delay, .delay = delay});
}

static bool belongs_to(const Buffer *response, Request request) {
  char expected[50];
  int length = sprintf(expected, "%ld %ld\r", id, request.number);
  const char *payment = header(response, "\r\nx-payment: ");
  return payment && !strncmp(payment, expected, length);
}

// Until the next try, the payment counts as running.
static void try_again(Request request) {
  if (!again_ms) return;
  Buffer data = {0};
  request.has_failed = true;
  append(&data, &request, sizeof request);
  set_timer(now() + 1000 * again_ms, (Connection){0}, data);
  running++;
}

void on_timer(Connection, Buffer data) {
  running--;
  send_request(free_connection(), *(Request *)data.data);
}

static void note_success(void) {
  long time = now();
  if (last_success_at && time - last_success_at > longest_pause) longest_pause = time - last_success_at;
  last_success_at = time;
}

// Returns whether the response is a payment's first success.
static bool count_response(const Buffer *response, Request request) {
  int status = atoi(response->data + strlen("HTTP/1.1 "));
  if (status != 200) {
    long *count = status == 503 ? &refused : &failed;
    const char *body = strstr(response->data, "\r\n\r\n") + 4;
    if (!request.has_failed && ++*count == 1) fprintf(stderr, "first %d: %.250s\n", status, body);
    if (strstr(body, "outcome-unknown"))
      unknown++;
    else
      try_again(request);
    return false;
  }
  wrong += !belongs_to(response, request);
  if (request.is_retry) return false;
  passed++;
  note_success();
  append(&latencies, &(long){now() - request.expected_at}, sizeof(long));
  return true;
}

void on_input(Connection connection, Buffer *response) {
  if (!is_complete(response)) return;
  Request request = requests[connection.fd];
  if (!request.is_running) die("a response without a request");
  requests[connection.fd].is_running = false;
  running--;
  bool has_passed = count_response(response, request);
  bool is_last = header(response, "\r\nconnection: close");
  consume(response, response->length);
  if (is_last)
    disconnect(connection);
  else if (reuse && retry && has_passed && request.number % RETRY_EVERY == 0)
    send_request(connection, (Request){.is_retry = true, .number = request.number});
  else if (reuse && idle_count < MAX_SOCKETS)
    idle[idle_count++] = connection;
}

void on_close(Connection connection) {
  if (!requests[connection.fd].is_running) return;
  requests[connection.fd].is_running = false;
  running--;
  failed += !requests[connection.fd].has_failed;
  try_again(requests[connection.fd]);
}

void on_accept(Connection) {}

static void stop_sending(int) { is_stopping = 1; }

static void send_all(void) {
  long start = now(), end = start + seconds * SECOND;
  while (sent < total && now() < end && !is_stopping) {
    long due = start + sent * SECOND / rate;
    // Reads between bursts, so that a client that is behind reuses its connections.
    for (int burst = 0; burst < MAX_BURST && sent < total && running < in_flight && due <= now(); burst++) {
      pay(due);
      due = start + sent * SECOND / rate;
    }
    handle_events(running < in_flight ? due : end);
  }
}

static int compare(const void *a, const void *b) {
  long left = *(const long *)a, right = *(const long *)b;
  return (left > right) - (left < right);
}

static void report(void) {
  printf("sent %ld passed %ld refused %ld failed %ld hung %ld wrong %ld", sent, passed, refused, failed, running,
         wrong);
  printf(" unknown %ld pause_ms %ld", unknown, longest_pause / 1000);
  long *sorted = (long *)latencies.data;
  if (sorted) {
    qsort(sorted, passed, sizeof *sorted, compare);
    printf(" p50 %ld p99 %ld", sorted[passed / 2], sorted[passed * 99 / 100]);
  }
  printf("\n");
  fflush(stdout);
}

static void set_option(char *argument) {
  const char *name = strsep(&argument, "=");
  for (size_t i = 0; argument && i < sizeof options / sizeof *options; i++) {
    if (strcmp(name, options[i].name)) continue;
    *options[i].value = atol(argument);
    return;
  }
  die("unknown option");
}

int main(int count, char **arguments) {
  for (int i = 1; i < count; i++) set_option(arguments[i]);
  if (port < 1 || rate < 1 || callers < 1) die("port, rate and callers must be positive");
  srand48(id);
  signal(SIGUSR1, stop_sending);
  start_events();
  send_all();
  for (long end = now() + patience * SECOND; running && now() < end;) handle_events(end);
  report();
  sleep(stay);
}
