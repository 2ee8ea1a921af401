using System.Net;
using Kapell.Base;
using Kapell.Network.Dns;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class CorefileTests
{
    private readonly Corefile _file = new("f", static path => path == "/etc/resolv.conf" ? [IPEndPoint.Parse("192.0.2.1:53")] : []);

    [Fact]
    public void The_plugins_that_kubeadm_uses_and_a_stub_domain_are_read()
    {
        DnsOptions options = _file.Parse("""
            corp.example:5353 { # a stub domain
                forward . dns://192.0.2.8 192.0.2.9:54
            }
            .:5353 {
                kubernetes my.domain in-addr.arpa ip6.arpa {
                   pods insecure
                   fallthrough in-addr.arpa ip6.arpa
                   ttl 30
                }
                forward . /etc/resolv.conf {
                   max_concurrent 1000
                }
                health {
                   lameduck 7s
                }
                cache 30 {
                   disable success my.domain
                }
                prometheus :9000
                ready
                reload
            }
            """);
        Assert.Equal((5353, "my.domain", TimeSpan.FromSeconds(7)), (options.Address.Port, options.Domain, options.LameDuck));
        Assert.Equal("192.0.2.1:53", options.Upstream.Single().ToString());
        Assert.Equal("192.0.2.8:53 192.0.2.9:54", string.Join(' ', options.StubDomains["corp.example"]));
        Assert.Equal([8080, 9000, 8181], options.Status.Select(static s => s.Port));
        Assert.StartsWith("the plugin reload has no effect", _file.Notices.Single(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(". {|kubernetes a|rewrite name b c|}", "f:3: \"rewrite name b c\" is not served here")]
    [InlineData(". {|kubernetes a {|pods verified|}|}", "f:3: \"pods verified\" is no option of kubernetes")]
    [InlineData(". {|kubernetes a|forward . tls://192.0.2.1|}", "f:3: \"forward . tls://192.0.2.1\" must name IP addresses")]
    [InlineData(". {|kubernetes a b|}", "f:2: \"kubernetes a b\" must name exactly one domain")]
    [InlineData(". {|kubernetes a", "f:1: \".\" is never closed")]
    [InlineData(". { kubernetes a }", "f:1: \". { kubernetes a }\" has a brace in an unexpected place")]
    [InlineData(". {|kubernetes a|}|b:54 {|forward . 192.0.2.1|}", "f:4: \"b:54\" has a second port")]
    [InlineData(". {|errors|}", "f: no block . has the plugin kubernetes")]
    public void Unsupported_settings_that_would_change_answers_are_refused_with_their_line(
        string lines, string message) => Assert.StartsWith("--conf " + message,
        Assert.Throws<FlagException>(() => _file.Parse(lines.Replace('|', '\n'))).Message, StringComparison.Ordinal);
}
