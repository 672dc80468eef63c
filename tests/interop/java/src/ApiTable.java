import org.apache.kafka.common.protocol.ApiKeys;

/** Prints tests/vectors/kafka_apis.tsv: the key, name and stable versions of each broker API. */
public class ApiTable {
    public static void main(String[] args) {
        for (ApiKeys api : ApiKeys.brokerApis()) {
            System.out.printf("%d\t%s\t%d\t%d%n",
                api.id, api.name, api.oldestVersion(), api.latestVersion(false));
        }
    }
}
