using System.Text.Json.Nodes;

namespace Kapell.ApiServer.Http;

/// <summary>Serializes a user as an authentication.k8s.io/v1 UserInfo.</summary>
internal static class UserJson
{
    public static JsonObject Of(UserInfo user)
    {
        JsonObject json = new() { ["username"] = user.Name };
        if (user.Uid.Length > 0)
        {
            json["uid"] = user.Uid;
        }

        json["groups"] = new JsonArray([.. user.Groups.Select(g => (JsonNode)g)]);
        if (user.Extra.Count > 0)
        {
            JsonObject extra = [];
            foreach ((string key, IReadOnlyList<string> values) in user.Extra)
            {
                extra[key] = new JsonArray([.. values.Select(v => (JsonNode)v)]);
            }

            json["extra"] = extra;
        }

        return json;
    }
}
