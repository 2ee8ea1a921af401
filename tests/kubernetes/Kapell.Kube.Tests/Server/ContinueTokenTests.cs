using Kapell.ApiServer.Storage;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class ContinueTokenTests
{
    [Fact]
    public void A_token_that_is_not_UTF8_is_a_bad_request()
    {
        string token = Convert.ToBase64String([.. "{\"v\":\""u8, 0xFF, .. "\"}"u8]);
        Assert.Equal(400, Assert.Throws<StatusException>(() => ContinueToken.Decode(token)).Code);
    }
}
