package holdfast.spring.boot;

import java.lang.reflect.Method;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.expression.BeanResolver;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.TypedValue;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.common.LiteralExpression;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.Elvis;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.SpelNodeImpl;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.expression.spel.support.StandardEvaluationContext;
import org.springframework.util.Assert;
import org.springframework.util.ObjectUtils;

/** The key of a {@link HoldfastLock}. It is parsed once, so an argument never becomes an expression. */
final class KeyTemplate {
    private final List<Expression> parts;
    private final Parameters parameters;

    KeyTemplate(String text, Method method) {
        Assert.hasText(text, "must not be empty");
        Expression whole = new SpelExpressionParser().parseExpression(text, ParserContext.TEMPLATE_EXPRESSION);
        parts = whole instanceof CompositeStringExpression composite ? List.of(composite.getExpressions()) : List.of(whole);
        parameters = new Parameters(method);
        List<SpelExpression> expressions = parts.stream().filter(SpelExpression.class::isInstance).map(SpelExpression.class::cast).toList();
        KeyReview.check(example(), expressions, parameters);
        expressions.forEach(expression -> guardOperands(expression.getAST()));
    }

    /** Returns the key with one character for each expression. */
    String example() {
        return parts.stream().map(part -> part instanceof LiteralExpression ? part.getExpressionString() : "?").collect(Collectors.joining());
    }

    /** Returns the key of a call, or throws if that would not identify what the call locks. */
    String evaluate(@Nullable Object[] arguments, BeanResolver beans) {
        StandardEvaluationContext context = new StandardEvaluationContext() {
            @Override
            public @Nullable Object lookupVariable(String name) {
                Integer position = parameters.position(name);
                Assert.notNull(position, () -> parameters.unknown("#" + name));
                return arguments[position];
            }
        };
        context.setBeanResolver(beans);
        StringBuilder key = new StringBuilder();
        for (Expression part : parts) {
            Object value = checkText(part.getExpressionString(), part.getValue(context));
            String text = value.toString();
            Class<?> withoutText = DefaultText.find(text, value, arguments);
            if (withoutText != null) {
                throw KeyReview.defaultText(part.getExpressionString(), withoutText);
            }
            key.append(text);
        }
        return key.toString();
    }

    /** Returns the value that is to become text, without an {@code Optional} around it. */
    private static Object checkText(String source, @Nullable Object result) {
        Object value = ObjectUtils.unwrapOptional(result);
        if (value == null) {
            throw new IllegalArgumentException(source + " is null");
        }
        KeyReview.checkType(source, value.getClass(), true);
        return value;
    }

    /**
     * SpEL's {@code +}, and methods such as {@code formatted}, turn a null into "null". SpEL has no hook for that, so this puts a
     * check into the tree above each operand. A condition may use a null.
     */
    private static void guardOperands(SpelNode node) {
        boolean guards = node instanceof OpPlus || node instanceof MethodReference;
        if (!guards && !(node instanceof Ternary || node instanceof Elvis || node instanceof CompoundExpression)) {
            return;
        }
        SpelNodeImpl[] children = (SpelNodeImpl[]) Objects.requireNonNull(new DirectFieldAccessor(node).getPropertyValue("children"));
        for (int i = node instanceof Ternary ? 1 : 0; i < children.length; i++) {
            guardOperands(children[i]);
            if (guards) {
                children[i] = new Operand(children[i], node);
            }
        }
    }

    private static final class Operand extends SpelNodeImpl {
        private final String source;
        private final SpelNode operator;

        Operand(SpelNodeImpl operand, SpelNode operator) {
            super(operand.getStartPosition(), operand.getEndPosition(), operand);
            this.source = operand.toStringAST();
            this.operator = operator;
        }

        @Override
        public TypedValue getValueInternal(ExpressionState state) {
            TypedValue value = children[0].getValueInternal(state);
            Assert.notNull(value.getValue(), () -> source + " is null");
            boolean becomesText = KeyReview.makesText(operator) && (operator instanceof OpPlus || callsString(state));
            return becomesText ? new TypedValue(checkText(source, value.getValue())) : value;
        }

        /** While SpEL evaluates a method's arguments, the method's target is the second of its context objects. */
        private static boolean callsString(ExpressionState state) {
            TypedValue first = state.getActiveContextObject();
            state.popActiveContextObject();
            Object target = ObjectUtils.unwrapOptional(state.getActiveContextObject().getValue());
            state.pushActiveContextObject(first);
            return target instanceof String || target == String.class;
        }

        @Override
        public String toStringAST() {
            return source;
        }
    }
}
