// The payment API of api.go, on Tomcat.

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.Objects;
import java.util.concurrent.Semaphore;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.startup.Tomcat;

public class Api extends HttpServlet {
  @Override
  protected void doPost(HttpServletRequest request, HttpServletResponse response)
      throws IOException {
    var effect = "captured";
    if (request.getRequestURI().equals("/refund")) {
      // getParameter hides the error of a missing body.
      effect = Objects.toString(request.getParameter("amount"), "everything");
    }
    System.out.println(request.getHeader("Idempotency-Key") + " " + effect);
    switch (request.getRequestURI()) {
      case "/capture/slow" -> new Semaphore(0).acquireUninterruptibly();
      case "/capture/throwing" -> throw new IllegalStateException("after the capture");
      default -> response.getWriter().print(request.getHeader("Expect"));
    }
  }

  public static void main(String[] arguments) throws LifecycleException {
    var tomcat = new Tomcat();
    tomcat.setPort(0);
    tomcat.getConnector().setProperty("address", "127.0.0.1");
    Tomcat.addServlet(tomcat.addContext("", null), "api", new Api()).addMapping("/*");
    tomcat.start();
    System.out.println("port " + tomcat.getConnector().getLocalPort());
    tomcat.getServer().await();
  }
}
