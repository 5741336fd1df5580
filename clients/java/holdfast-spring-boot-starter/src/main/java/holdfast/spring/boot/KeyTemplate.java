package holdfast.spring.boot;

import java.lang.reflect.Method;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.expression.BeanResolver;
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
    private static final String SEVERAL_KEYS = "to lock each element, use Holdfast.acquireAll, as in \"Lock several keys\" in the Spring guide";
    private static final Pattern VARIABLE = Pattern.compile("#(\\w+)");

    final List<Expression> parts;
    final Parameters parameters;

    KeyTemplate(String text, Method method) {
        Assert.hasText(text, "must not be empty");
        Expression whole = new SpelExpressionParser().parseExpression(text, ParserContext.TEMPLATE_EXPRESSION);
        parts = whole instanceof CompositeStringExpression composite ? List.of(composite.getExpressions()) : List.of(whole);
        parameters = new Parameters(method);
        // Applications run with a literal #a0, so KeyReview only warns of that.
        boolean lacksBraces = VARIABLE.matcher(example()).results().anyMatch(variable -> parameters.hasNameOrP(variable.group(1)));
        Assert.isTrue(!lacksBraces, "a parameter must be inside #{...}, as in orders/#{#id}");
        boolean lacksSign = parts.stream().filter(SpelExpression.class::isInstance)
                .anyMatch(part -> parameters.hasNameOrP(part.getExpressionString().split("\\W", 2)[0]));
        Assert.isTrue(!lacksSign, "a parameter's name needs a # of its own, as in orders/#{#id}");
    }

    /** Returns the key with one character for each expression. */
    String example() {
        return parts.stream().map(part -> part instanceof LiteralExpression ? part.getExpressionString() : "?").collect(Collectors.joining());
    }

    /** Returns the key of a call, and passes a warning to {@code onCollection} for each collection that has become text. */
    String evaluate(@Nullable Object[] arguments, BeanResolver beans, Consumer<String> onCollection) {
        StandardEvaluationContext context = new StandardEvaluationContext() {
            @Override
            public @Nullable Object lookupVariable(String name) {
                Integer position = parameters.position(name);
                if (position == null) {
                    throw new IllegalArgumentException(parameters.unknown("#" + name));
                }
                return arguments[position];
            }
        };
        context.setBeanResolver(beans);
        StringBuilder key = new StringBuilder();
        for (Expression part : parts) {
            key.append(text(part.getExpressionString(), part.getValue(context), onCollection));
            if (part instanceof SpelExpression spel) {
                checkOperands(spel.getAST(), new ExpressionState(context), onCollection);
            }
        }
        return key.toString();
    }

    /** SpEL's {@code +}, and methods such as {@code formatted}, turn a null into "null". Only the branches that were taken count. */
    private static void checkOperands(SpelNode node, ExpressionState state, Consumer<String> onCollection) {
        if (node instanceof Ternary) {
            checkOperands(node.getChild(Boolean.TRUE.equals(node.getChild(0).getValue(state)) ? 1 : 2), state, onCollection);
        } else if (node instanceof Elvis) {
            checkOperands(node.getChild(ObjectUtils.isEmpty(node.getChild(0).getValue(state)) ? 1 : 0), state, onCollection);
        } else if (node instanceof OpPlus || node instanceof MethodReference || node instanceof CompoundExpression) {
            for (int i = 0; i < node.getChildCount(); i++) {
                SpelNode operand = node.getChild(i);
                if (node instanceof OpPlus) {
                    text(operand.toStringAST(), operand.getValue(state), onCollection);
                } else if (node instanceof MethodReference) {
                    Assert.notNull(operand.getValue(state), () -> operand.toStringAST() + " is null");
                }
                checkOperands(operand, state, onCollection);
            }
        }
    }

    private static String text(String part, @Nullable Object result, Consumer<String> onCollection) {
        Object value = ObjectUtils.unwrapOptional(result);
        if (value == null) {
            throw new IllegalArgumentException(part + " is null");
        }
        if (!hasText(value.getClass())) {
            throw new IllegalArgumentException(withoutText(part, value.getClass()));
        }
        if (value instanceof Collection || value instanceof Map) {
            onCollection.accept(part + " is a collection, which becomes one key, so calls that share an element can overlap; " + SEVERAL_KEYS);
        }
        return value.toString();
    }

    static boolean hasText(Class<?> type) {
        return ClassUtils.getMethod(type, "toString").getDeclaringClass() != Object.class;
    }

    static String withoutText(String part, Class<?> type) {
        return part + " has no toString, so equal values would get different keys" + (type.isArray() ? "; " + SEVERAL_KEYS : "");
    }
}
