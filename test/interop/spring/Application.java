package example;

import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Sends a greeting with a template, and answers it from a listener. The application declares neither topic. */
@SpringBootApplication
public class Application {
    private final KafkaTemplate<String, String> template;

    Application(KafkaTemplate<String, String> template) {
        this.template = template;
    }

    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
    }

    @Bean
    ApplicationRunner greet() {
        return args -> template.send("greetings", "hello");
    }

    @KafkaListener(topics = "greetings")
    void answer(String greeting) {
        template.send("answers", "heard " + greeting);
    }
}
