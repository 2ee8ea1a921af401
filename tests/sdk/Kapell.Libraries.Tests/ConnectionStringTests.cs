using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class ConnectionStringTests
{
    [Fact]
    public void Bare_URLs_are_endpoints() =>
        Assert.Equal(["http://a:1", "https://b:2"], EtcdClientOptions.Parse("a:1, https://b:2").Endpoints);

    [Fact]
    public void Each_setting_is_read_and_the_password_is_not_printed()
    {
        EtcdClientOptions read = EtcdClientOptions.Parse("endpoints=https://a:1;User=u;Password='p;w=x';CaFile=ca;CertFile=c;KeyFile=k;"
            + "DialTimeout=1s;CallTimeout=1m30s;FollowMembers=true;WaitForReady=false");
        Assert.Equal(new EtcdClientOptions
        {
            Endpoints = read.Endpoints, User = "u", Password = "p;w=x", CaFile = "ca", CertFile = "c", KeyFile = "k",
            DialTimeout = TimeSpan.FromSeconds(1), CallTimeout = TimeSpan.FromSeconds(90), FollowMembers = true,
        }, read);
        Assert.DoesNotContain("p;w", read.ToString());
    }

    [Theory]
    [InlineData("", "names no endpoint")]
    [InlineData("a:1;Timeout=5s", "\"timeout\" is unknown")]
    [InlineData("a:1;CallTimeout=5", "such as 5s")]
    [InlineData("a:1;CallTimeout=0s", "positive")]
    [InlineData("a:1;FollowMembers=yes", "true or false")]
    [InlineData("ftp://a:1", "is not http://")]
    [InlineData("http://u:p@a:1", "User=")]
    [InlineData("a:1;Password=p", "needs a User")]
    [InlineData("https://a:1;CertFile=c", "need each other")]
    [InlineData("a:1;CaFile=ca", "https://")]
    [InlineData("a:1;User='u", "NAME=VALUE")]
    public void Invalid_connection_strings_are_refused_with_the_reason(string text, string reason) =>
        Assert.Contains(reason, Assert.Throws<FormatException>(() => EtcdClientOptions.Parse(text)).Message);
}
