// A TCP relay that puts a server at a distance.
//
//   relay PORT SERVER_PORT ROUND_TRIP_MS
#include <stdlib.h>

#include "events.h"

static Connection peers[MAX_SOCKETS];
static int server_port;
static long one_way;

void on_accept(Connection client) {
  Connection server = connect_to(server_port);
  peers[client.fd] = server;
  peers[server.fd] = client;
}

void on_input(Connection connection, Buffer *input) {
  set_timer(now() + one_way, peers[connection.fd], *input);
  *input = (Buffer){0};
}

void on_close(Connection connection) { set_timer(now() + one_way, peers[connection.fd], (Buffer){0}); }

void on_timer(Connection connection, Buffer data) {
  if (data.length)
    send_to(connection, data.data, data.length);
  else
    disconnect(connection);
}

int main(int count, char **arguments) {
  if (count != 4) die("usage: relay PORT SERVER_PORT ROUND_TRIP_MS");
  server_port = atoi(arguments[2]);
  one_way = atof(arguments[3]) * 1000 / 2;
  start_events();
  listen_at(atoi(arguments[1]));
  for (;;) handle_events(now() + SECOND);
}
