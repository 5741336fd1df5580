package shop;

import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewFilter;

/** The application that WebLibrariesTest compiles, and an open-in-view filter for it. */
@SpringBootConfiguration
@EnableAutoConfiguration
class Shop {}

class OwnFilter {
    @Bean
    OpenEntityManagerInViewFilter filter() {
        return new OpenEntityManagerInViewFilter();
    }
}
