package holdfast.spring.boot;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.common.LiteralExpression;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.Elvis;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;

/** The key of a {@link HoldfastLock}. It is parsed once, so an argument never becomes an expression. */
final class KeyTemplate {
    private static final Pattern VARIABLE = Pattern.compile("#(\\w+)");

    private final List<Expression> parts;
    private final Map<String, Integer> positions = new HashMap<>();

    KeyTemplate(String text, Method method) {
        Assert.hasText(text, "must not be empty");
        Expression whole = new SpelExpressionParser().parseExpression(text, ParserContext.TEMPLATE_EXPRESSION);
        parts = whole instanceof CompositeStringExpression composite ? List.of(composite.getExpressions()) : List.of(whole);
        String[] names = new DefaultParameterNameDiscoverer().getParameterNames(method);
        for (int i = 0; i < method.getParameterCount(); i++) {
            positions.putIfAbsent("p" + i, i);
            if (names != null) {
                positions.put(names[i], i);
            }
        }
        boolean lacksBraces = VARIABLE.matcher(example()).results().anyMatch(variable -> positions.containsKey(variable.group(1)));
        Assert.isTrue(!lacksBraces, "a parameter must be inside #{...}, as in orders/#{#id}");
        boolean lacksSign = parts.stream().filter(SpelExpression.class::isInstance)
                .anyMatch(part -> positions.containsKey(part.getExpressionString().split("\\W", 2)[0]));
        Assert.isTrue(!lacksSign, "a parameter's name needs a # of its own, as in orders/#{#id}");
    }

    /** Returns the key with one character for each expression. */
    String example() {
        return parts.stream().map(part -> part instanceof LiteralExpression ? part.getExpressionString() : "?").collect(Collectors.joining());
    }

    String evaluate(@Nullable Object[] arguments) {
        StandardEvaluationContext context = new StandardEvaluationContext() {
            @Override
            public @Nullable Object lookupVariable(String name) {
                Integer position = positions.get(name);
                if (position == null) {
                    throw new IllegalArgumentException("#" + name + " names no parameter; names need the compiler's option -parameters");
                }
                return arguments[position];
            }
        };
        StringBuilder key = new StringBuilder();
        for (Expression part : parts) {
            key.append(text(part.getExpressionString(), part.getValue(context)));
            if (part instanceof SpelExpression spel) {
                checkOperands(spel.getAST(), new ExpressionState(context));
            }
        }
        return key.toString();
    }

    /** SpEL's {@code +}, and methods such as {@code formatted}, turn a null into "null". Only the branches that were taken count. */
    private static void checkOperands(SpelNode node, ExpressionState state) {
        if (node instanceof Ternary) {
            checkOperands(node.getChild(Boolean.TRUE.equals(node.getChild(0).getValue(state)) ? 1 : 2), state);
        } else if (node instanceof Elvis) {
            checkOperands(node.getChild(ObjectUtils.isEmpty(node.getChild(0).getValue(state)) ? 1 : 0), state);
        } else if (node instanceof OpPlus || node instanceof MethodReference || node instanceof CompoundExpression) {
            for (int i = 0; i < node.getChildCount(); i++) {
                SpelNode operand = node.getChild(i);
                if (node instanceof OpPlus) {
                    text(operand.toStringAST(), operand.getValue(state));
                } else if (node instanceof MethodReference) {
                    Assert.notNull(operand.getValue(state), () -> operand.toStringAST() + " is null");
                }
                checkOperands(operand, state);
            }
        }
    }

    private static String text(String part, @Nullable Object result) {
        Object value = ObjectUtils.unwrapOptional(result);
        if (value == null) {
            throw new IllegalArgumentException(part + " is null");
        }
        if (ClassUtils.getMethod(value.getClass(), "toString").getDeclaringClass() == Object.class) {
            throw new IllegalArgumentException(part + " has no toString, so equal values would get different keys");
        }
        return value.toString();
    }
}
