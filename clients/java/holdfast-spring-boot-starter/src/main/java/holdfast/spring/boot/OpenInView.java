package holdfast.spring.boot;

import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.util.ClassUtils;

/** Detects open-in-view by its beans, because its property is also on where it has no effect. It creates no bean, and needs no library. */
final class OpenInView {
    static final String WARNING = "open-in-view is on, so a @HoldfastLock method gets the stale copy of an entity that its request has read "
            + "before the lock, and updates can be lost; set spring.jpa.open-in-view=false, and register no open-in-view filter or interceptor";

    private static final List<String> FAMILIES =
            List.of("org.springframework.orm.jpa.support.OpenEntityManagerInView", "org.springframework.orm.hibernate5.support.OpenSessionInView");

    private OpenInView() {}

    static boolean isOn(ConfigurableListableBeanFactory beans) {
        return typesOf("Interceptor", beans).anyMatch(type -> hasBean(beans, type))
                || typesOf("Filter", beans).anyMatch(type -> Filters.isRegistered(beans, type));
    }

    private static Stream<Class<?>> typesOf(String kind, ConfigurableListableBeanFactory beans) {
        ClassLoader loader = beans.getBeanClassLoader();
        return FAMILIES.stream().map(family -> family + kind).filter(name -> ClassUtils.isPresent(name, loader))
                .map(name -> ClassUtils.resolveClassName(name, loader));
    }

    private static boolean hasBean(ConfigurableListableBeanFactory beans, Class<?> type) {
        return beans.getBeanNamesForType(type, true, false).length > 0;
    }

    /** It is loaded only with the Servlet API. */
    private static final class Filters {
        /** Boot registers a filter that is a bean, unless a registration says otherwise. */
        static boolean isRegistered(ConfigurableListableBeanFactory beans, Class<?> type) {
            List<Boolean> enabled = Stream.of(beans.getBeanNamesForType(FilterRegistrationBean.class, false, false)).map(beans::getSingleton)
                    .flatMap(bean -> bean instanceof FilterRegistrationBean<?> registration && type.isInstance(registration.getFilter())
                            ? Stream.of(registration.isEnabled()) : Stream.empty())
                    .toList();
            return enabled.isEmpty() ? hasBean(beans, type) : enabled.contains(true);
        }
    }
}
