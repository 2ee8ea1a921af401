using System.Text;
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
    public void A_password_is_not_recorded(string name, string value, string recorded)
    {
        string Pod(string text) => $$$"""{"spec":{"containers":[{"env":[{"name":"{{{name}}}","value":"{{{text}}}"}]}]}}""";
        Assert.Equal(Pod(recorded), Encoding.UTF8.GetString(EnvPasswords.Remove(Encoding.UTF8.GetBytes(Pod(value))).Span));
    }
}
