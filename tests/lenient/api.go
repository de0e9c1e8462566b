// A payment API on net/http. It prints its port, and then the key and the effect of each execution.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"time"
)

func pay(response http.ResponseWriter, request *http.Request) {
	effect := "captured"
	if request.URL.Path == "/refund" {
		// FormValue hides the error of a missing body.
		if effect = request.FormValue("amount"); effect == "" {
			effect = "everything"
		}
	}
	fmt.Println(request.Header.Get("Idempotency-Key"), effect)
	switch request.URL.Path {
	case "/capture/slow":
		time.Sleep(time.Hour)
	case "/capture/throwing":
		panic("after the capture")
	}
	fmt.Fprint(response, request.Header.Get("Expect"))
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("port", listener.Addr().(*net.TCPAddr).Port)
	log.Fatal(http.Serve(listener, http.HandlerFunc(pay)))
}
