package holdfast.spring.boot;

import java.lang.reflect.Member;
import java.lang.reflect.Modifier;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.KotlinDetector;
import org.springframework.expression.Expression;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.Assign;
import org.springframework.expression.spel.ast.BeanReference;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.Elvis;
import org.springframework.expression.spel.ast.FunctionReference;
import org.springframework.expression.spel.ast.Indexer;
import org.springframework.expression.spel.ast.InlineMap;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpAnd;
import org.springframework.expression.spel.ast.OpOr;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.Projection;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.Selection;
import org.springframework.expression.spel.ast.SpelNodeImpl;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;

/** Finds the mistakes in a key without evaluating it. It errs towards silence: a key that can lock something never has a {@link #failure}. */
final class KeyReview {
    /** Literal text such as <code>{order.id}</code> or {@code #order.id}. */
    private static final Pattern PLACEHOLDER =
            Pattern.compile("(?U)\\{(?<braced>\\w+)(?<bracedPath>(\\.\\w+)*)}|#(?<word>[^\\W\\d]\\w*)(?<path>(\\.\\w+)*)");
    private static final Pattern ID_OR_POSITION = Pattern.compile("id|.*(Id|ID|_id)|\\d");

    private final Parameters parameters;
    private final Predicate<String> isBean;
    private final Set<Integer> used = new HashSet<>(); // the positions of the parameters that an expression reads
    private final Set<String> mistakes = new LinkedHashSet<>();
    private @Nullable String failure;

    KeyReview(KeyTemplate key, Predicate<String> isBean) {
        this.parameters = key.parameters;
        this.isBean = isBean;
        for (Expression part : key.parts) {
            if (part instanceof SpelExpression spel) {
                failure = first(failure, first(visit(spel.getAST(), false, false), checkText(spel.getAST())));
            }
        }
        boolean constant = key.parts.stream().noneMatch(SpelExpression.class::isInstance);
        Matcher text = PLACEHOLDER.matcher(key.example());
        while (text.find()) {
            checkLiteral(text, constant);
        }
    }

    /** Returns why every call would fail, or null. */
    @Nullable String failure() {
        return failure;
    }

    /** Returns all that is wrong, including what fails only some calls, or makes them share a key. */
    Set<String> mistakes() {
        return mistakes;
    }

    /**
     * A hash tag or a channel's name is no mistake, so the text must resemble a parameter that the key does not use. In a constant key,
     * it is enough that it looks like an id or a position.
     */
    private void checkLiteral(Matcher text, boolean constant) {
        boolean braced = text.group("braced") != null;
        String word = text.group(braced ? "braced" : "word");
        Integer position = braced && !constant ? parameters.position(word) : parameters.resembling(word);
        String advice = text.group() + " is plain text, so calls with different arguments lock the same key; write ";
        if (position != null && !used.contains(position)) {
            mistakes.add(advice + "#{#" + parameters.name(position) + text.group(braced ? "bracedPath" : "path") + "}");
        } else if (constant && !parameters.isEmpty() && ID_OR_POSITION.matcher(word).matches()) {
            mistakes.add(advice + "an expression such as #{#" + parameters.name(0) + "}");
        }
    }

    /**
     * Records the mistakes in the node, and returns one that fails each evaluation of it, or null.
     *
     * @param isMember whether it follows a dot
     * @param nested whether a bare name in it can be valid, as an element's property or a map's key
     */
    private @Nullable String visit(SpelNode node, boolean isMember, boolean nested) {
        String certain = !isMember && !nested && memberName(node) != null ? parameters.unknown(node.toStringAST()) : problemOf(node, nested);
        if (certain != null) {
            mistakes.add(certain);
        }
        boolean loops = node instanceof Selection || node instanceof Projection;
        boolean nests = nested || loops || node instanceof Indexer || node instanceof InlineMap;
        boolean branches = node instanceof Ternary || node instanceof Elvis || node instanceof OpAnd || node instanceof OpOr;
        boolean reached = !loops;
        int failedChildren = 0;
        for (int i = node instanceof Assign ? 1 : 0; i < node.getChildCount(); i++) {
            SpelNode child = node.getChild(i);
            reached = reached && !isNullSafe(child) && !(branches && i > 0);
            String problem = visit(child, node instanceof CompoundExpression && i > 0, nests);
            failedChildren += problem == null ? 0 : 1;
            if (reached || (node instanceof Ternary && failedChildren == 2)) {
                certain = first(certain, problem);
            }
        }
        return certain;
    }

    private @Nullable String problemOf(SpelNode node, boolean nested) {
        if (node instanceof BeanReference bean) {
            return isBean.test(bean.getName()) ? null : "there is no bean named " + bean.getName();
        }
        if (node instanceof CompoundExpression && !isNullSafe(node.getChild(1))) {
            return problemOfMember(node.getChild(0), node.getChild(1), nested);
        }
        if (!(node instanceof VariableReference || node instanceof FunctionReference) || isRoot(node, false)) {
            return null;
        }
        String variable = node.toStringAST().split("\\(", 2)[0];
        Integer position = parameters.position(variable.substring(1));
        if (position == null) {
            return parameters.unknown(variable);
        }
        used.add(position);
        return null;
    }

    private @Nullable String problemOfMember(SpelNode target, SpelNode member, boolean nested) {
        String name = memberName(member);
        if (name == null) {
            return null;
        }
        if (isRoot(target, nested)) {
            return parameters.unknown(target.toStringAST());
        }
        Class<?> type = exactType(target);
        // SpEL adds members to arrays and classes, and finds a Kotlin class's properties under other names.
        if (type == null || type == Class.class || KotlinDetector.isKotlinType(type)
                || !(type.isRecord() || type.getName().startsWith("java."))) {
            return null;
        }
        Pattern accessor = Pattern.compile("(?iu)(get|is)?" + Pattern.quote(name));
        boolean found = Stream.<Member>concat(Stream.of(type.getMethods()), Stream.of(type.getFields()))
                .map(Member::getName).anyMatch(accessor.asMatchPredicate());
        return found ? null : target.toStringAST() + " has the type " + type.getSimpleName() + ", which has no public member " + name;
    }

    /** Returns why a value that always becomes text never can, or null. */
    private @Nullable String checkText(SpelNode node) {
        if (node instanceof OpPlus && node.getChildCount() == 2) {
            return first(checkText(node.getChild(0)), checkText(node.getChild(1)));
        }
        Class<?> type = exactType(node);
        if (type != null && !KeyTemplate.hasText(type)) {
            return KeyTemplate.withoutText(node.toStringAST(), type);
        }
        return isRoot(node, false) ? parameters.unknown(node.toStringAST()) : null;
    }

    /** Returns the type of a parameter if it can have no subclass, and otherwise null. */
    private @Nullable Class<?> exactType(SpelNode node) {
        Integer position = node instanceof VariableReference ? parameters.position(node.toStringAST().substring(1)) : null;
        return position != null && Modifier.isFinal(parameters.type(position).getModifiers()) ? parameters.type(position) : null;
    }

    /** A key has no root object, so this variable is null. */
    private static boolean isRoot(SpelNode node, boolean nested) {
        return node instanceof VariableReference && (node.toStringAST().equals("#root") || (!nested && node.toStringAST().equals("#this")));
    }

    private static @Nullable String memberName(SpelNode node) {
        if (node instanceof MethodReference method) {
            return method.getName();
        }
        return node instanceof PropertyOrFieldReference property ? property.getName() : null;
    }

    private static boolean isNullSafe(SpelNode node) {
        return node instanceof SpelNodeImpl step && step.isNullSafe();
    }

    private static @Nullable String first(@Nullable String one, @Nullable String other) {
        return one != null ? one : other;
    }
}
