import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Copies a topic in transactions; main.go describes the command line. */
class Copier {
    public static void main(String[] args) throws InterruptedException {
        var producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0], "transactional.id", args[4],
            "transaction.timeout.ms", 30_000), new StringSerializer(), new StringSerializer());
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", args[0], "group.id", args[3],
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "isolation.level", "read_committed", "session.timeout.ms", 10_000));
        if (args[5].equals("static")) {
            settings.put("group.instance.id", args[4]);
        }
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        producer.initTransactions();
        consumer.subscribe(List.of(args[1]));
        for (int n = 1; ; ) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                continue;
            }
            if (copy(consumer, producer, records, args[2], n++ % 5 != 0)) {
                System.out.println("commit");
                continue;
            }
            System.out.println("abort");
            records.partitions().forEach(p -> consumer.seek(p, records.records(p).get(0).offset()));
        }
    }

    /** Returns whether the transaction is committed. After a fatal error the abort throws. */
    static boolean copy(KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer,
            ConsumerRecords<String, String> records, String to, boolean commit) throws InterruptedException {
        producer.beginTransaction();
        try {
            records.forEach(r -> producer.send(new ProducerRecord<>(to, r.key(), r.value())));
            producer.flush();
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            Thread.sleep(200);
            if (commit) {
                producer.commitTransaction();
                return true;
            }
        } catch (TimeoutException e) {
            throw e; // the outcome is unknown
        } catch (KafkaException e) {
            e.printStackTrace();
        }
        producer.abortTransaction();
        return false;
    }
}
