import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Kafka Streams runs most tests once per group protocol. Wellhead has only the classic one. */
public class ClassicGroupsOnly implements ExecutionCondition {
    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext test) {
        return test.getDisplayName().matches("\\[\\d+].*\\bstreams\\b.*")
            ? ConditionEvaluationResult.disabled("streams groups (KIP-1071) are not supported")
            : ConditionEvaluationResult.enabled("it uses a classic group");
    }
}
