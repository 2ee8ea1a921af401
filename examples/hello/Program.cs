WebApplication app = WebApplication.CreateSlimBuilder(args).Build();
app.MapGet("/", context => context.Response.WriteAsync("Hello\n"));
app.Run("http://*:8080");
