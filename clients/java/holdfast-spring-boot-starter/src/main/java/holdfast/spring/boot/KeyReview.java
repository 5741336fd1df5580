package holdfast.spring.boot;

import java.lang.reflect.Modifier;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Refuses a key whose spelling or types show that it does not identify what it locks. */
final class KeyReview {
    /** Literal text such as <code>{order.id}</code> or {@code #order.id}. */
    private static final Pattern PLACEHOLDER =
            Pattern.compile("(?U)\\{(?<braced>\\w+)(?<bracedPath>(\\.\\w+)*)}|#(?<word>[^\\W\\d]\\w*)(?<path>(\\.\\w+)*)");
    private static final Pattern VARIABLE = Pattern.compile("(?U)#(\\w+)");
    private static final Pattern ID = Pattern.compile("(.*[._])?ids?|.*(Ids?|ID)");
    private static final Pattern STRING_OR_ITS_CLASS = Pattern.compile("'.*'|T\\((java\\.lang\\.)?String\\)");
    private static final Set<String> TEXT_METHODS = Set.of("concat", "format", "formatted", "replace", "replaceAll", "replaceFirst", "valueOf");

    private KeyReview() {}

    static void check(String literalText, List<SpelExpression> expressions, Parameters parameters) {
        for (SpelExpression expression : expressions) {
            Assert.isTrue(parameters.position(expression.getExpressionString().split("\\W", 2)[0]) == null,
                    "a parameter's name needs a # of its own, as in orders/#{#id}");
            checkParameters(expression.getAST(), parameters);
        }
        Set<Integer> used = expressions.stream().flatMap(expression -> VARIABLE.matcher(expression.getExpressionString()).results())
                .map(variable -> parameters.position(variable.group(1))).filter(Objects::nonNull).collect(Collectors.toSet());
        Matcher text = PLACEHOLDER.matcher(literalText);
        while (text.find()) {
            checkLiteral(text, used, parameters);
        }
    }

    /** Checks a type whose value becomes text. Unless it is exact, a subclass may add a {@code toString}. */
    static void checkType(String source, Class<?> type, boolean exact) {
        if (type.isArray() || Collection.class.isAssignableFrom(type) || Map.class.isAssignableFrom(type)) {
            String whole = type.isArray() ? "T(java.util.Arrays).toString(" + source + ")" : source + ".toString()";
            throw new IllegalArgumentException(source + " is a collection, so calls that share an element would overlap; to lock each element, "
                    + "use Holdfast.acquireAll, or if the whole is meant as one key, write #{" + whole + "}");
        }
        if (exact && ClassUtils.getMethod(type, "toString").getDeclaringClass() == Object.class) {
            throw defaultText(source, type);
        }
    }

    static IllegalArgumentException defaultText(String source, Class<?> type) {
        return new IllegalArgumentException(source + " has the default toString of " + type.getTypeName() + ", which does not identify a value; "
                + "use an id, as in #{#order.id}, or give the class a toString; #{#order.hashCode()} excludes other instances only "
                + "if the class computes hashCode from its value");
    }

    /** Returns whether the node turns its operands into text. For a method, that holds if it is String's. */
    static boolean makesText(SpelNode node) {
        return node instanceof OpPlus || (node instanceof MethodReference method && TEXT_METHODS.contains(method.getName()));
    }

    /** Checks the parameters that every call turns into text. */
    private static void checkParameters(SpelNode node, Parameters parameters) {
        boolean callsString = node instanceof CompoundExpression && STRING_OR_ITS_CLASS.matcher(node.getChild(0).toStringAST()).matches();
        SpelNode operator = callsString ? node.getChild(1) : node;
        for (int i = 0; makesText(operator) && i < operator.getChildCount(); i++) {
            checkParameters(operator.getChild(i), parameters);
        }
        Integer position = node instanceof VariableReference ? parameters.position(node.toStringAST().substring(1)) : null;
        if (position != null) {
            checkType(node.toStringAST(), parameters.type(position), Modifier.isFinal(parameters.type(position).getModifiers()));
        }
    }

    /** A channel's name is no mistake, so a word after # must name a parameter, or resemble one that the key lacks, or look like an id. */
    private static void checkLiteral(Matcher text, Set<Integer> used, Parameters parameters) {
        boolean braced = text.group("braced") != null;
        String word = text.group(braced ? "braced" : "word");
        String path = text.group(braced ? "bracedPath" : "path");
        Integer position = parameters.resembling(word);
        List<String> unused = parameters.names().stream().filter(name -> !used.contains(parameters.position(name))).toList();
        boolean lacking = position != null ? !used.contains(position) : !unused.isEmpty() && ID.matcher(word + path).matches();
        String spelling = position != null ? "#{#" + parameters.names().get(position) + path + "}"
                : "an expression such as #{#" + (unused.isEmpty() ? "id" : unused.getFirst()) + "}";
        Assert.isTrue(!braced && !lacking && parameters.position(word) == null, text.group() + " is plain text, so calls with different "
                + "arguments would lock the same key; write " + spelling + ", or #{'" + text.group() + "'} if that text is meant");
    }
}
