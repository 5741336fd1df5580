package shop;

import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewFilter;

/** The application that WebLibrariesTest compiles for each version of Spring Boot, and the ways to add an open-in-view filter to it. */
@SpringBootConfiguration
@EnableAutoConfiguration
class Shop {}

class FilterBean {
    @Bean
    OpenEntityManagerInViewFilter filter() {
        return new OpenEntityManagerInViewFilter();
    }
}

class RegisteredFilter {
    @Bean
    FilterRegistrationBean<?> registration() {
        return new FilterRegistrationBean<>(new OpenEntityManagerInViewFilter());
    }
}

class DisabledFilter extends FilterBean {
    @Bean
    FilterRegistrationBean<?> registration(OpenEntityManagerInViewFilter filter) {
        var registration = new FilterRegistrationBean<>(filter);
        registration.setEnabled(false);
        return registration;
    }
}
