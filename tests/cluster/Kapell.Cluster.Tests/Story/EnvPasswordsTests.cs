using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Story.Watching;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class EnvPasswordsTests
{
    [Theory]
    [InlineData("POSTGRES_PASSWORD", "sesame", "(not-recorded)")]
    [InlineData("Stripe__ApiKey", "sesame", "(not-recorded)")]
    [InlineData("DATABASE_URL", "postgres://shop:sesame@db:5432/shop", "postgres://shop:(not-recorded)@db:5432/shop")]
    [InlineData("ConnectionStrings__Shop", "Host=db;Password=sesame;Port=1", "Host=db;Password=(not-recorded);Port=1")]
    [InlineData("POSTGRES_PASSWORD_FILE", "/run/password", "/run/password")]
    [InlineData("API", "http://api:8080/a@b", "http://api:8080/a@b")]
    [InlineData("DBPASS", "sesame", "(not-recorded)")]
    [InlineData("DSN", "root:sesame@tcp(db:3306)/shop", "root:(not-recorded)@tcp(db:3306)/shop")]
    [InlineData("DSN", "Password='open sesame';Port=1", "Password=(not-recorded);Port=1")]
    [InlineData("URL", "pg://shop:ses/ame@db", "pg://shop:(not-recorded)@db")]
    [InlineData("URL", "pg://shop:ses@me@db", "pg://shop:(not-recorded)@db")]
    [InlineData("DSN", "Password = sesame;", "Password = (not-recorded);")]
    [InlineData("JAVA_OPTS", "-DkeyStorePassword=sesame -Xmx1g", "-DkeyStorePassword=(not-recorded) -Xmx1g")]
    [InlineData("DSN", "Password=open sesame;Port=1", "Password=(not-recorded);Port=1")]
    [InlineData("REQUIRE_TOKEN", "false", "false")]
    [InlineData("DATABASE_URL", "pg://shop:$(PASSWORD)@db", "pg://shop:$(PASSWORD)@db")]
    public void A_password_is_not_recorded(string name, string value, string recorded)
    {
        JsonNode variable = Recorded(name, value);
        Assert.Equal(recorded, Regex.Replace($"{variable["value"]}", "-[0-9a-f]{6}", ""));
        Assert.Equal(recorded != value, variable["valueFrom"] is not null);
    }

    [Fact]
    public void A_change_of_a_password_shows()
    {
        Assert.Equal($"{Recorded("PASSWORD", "sesame")}", $"{Recorded("PASSWORD", "sesame")}");
        Assert.NotEqual($"{Recorded("PASSWORD", "sesame")}", $"{Recorded("PASSWORD", "barley")}");
    }

    private static JsonNode Recorded(string name, string value)
    {
        byte[] pod = Encoding.UTF8.GetBytes($$"""{"containers":[{"env":[{"name":"{{name}}","value":"{{value}}"}]}]}""");
        return JsonNode.Parse(EnvPasswords.Remove(pod).Span)!["containers"]![0]!["env"]![0]!;
    }
}
